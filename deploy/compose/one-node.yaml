# One Tern node; see docs/operate/containers.md.
name: tern

services:
  tern:
    image: ${IMAGE:-localhost/tern:0.5.0}
    # With `on-failure`, the node would stay down after a reboot.
    restart: unless-stopped
    # A stop can take 25 seconds, and Docker waits only 10 by default.
    stop_grace_period: 60s
    read_only: true
    cap_drop: [ALL]
    # By default, Docker lets a log fill the disk.
    logging: { driver: json-file, options: { max-size: 10m } }
    # The node's name contains it, and must not change when the container is replaced.
    hostname: tern
    environment:
      TERN_REGION: ${TERN_REGION:-EU868}
    ports:
      - "1700:1700/udp" # packet forwarders
      - "3001:3001" # Basics Station
      - "1883:1883" # MQTT
      - "8080:8080" # web page and API
    volumes: ["data:/var/lib/tern"]

volumes:
  data:
