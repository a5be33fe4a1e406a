# A cluster of three Tern nodes on one machine; see docs/operate/containers.md.
name: tern-cluster

x-node: &node
  image: ${IMAGE:-localhost/tern:0.5.0}
  # With `on-failure`, the node would stay down after a reboot.
  restart: unless-stopped
  # A stop can take 25 seconds, and Docker waits only 10 by default.
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  # By default, Docker lets a log fill the disk.
  logging: { driver: json-file, options: { max-size: 10m } }

x-settings: &settings
  TERN_REGION: ${TERN_REGION:-EU868}
  CLUSTER_COOKIE: ${CLUSTER_COOKIE:?put the output of `tern cluster cookie new` into .env}
  TERN_CLUSTER__DISCOVERY: static
  TERN_CLUSTER__STATIC__SEEDS: tern-1:6900, tern-2:6900, tern-3:6900

# The ports are for packet forwarders, Basics Station, MQTT, and the web page with the API.
services:
  tern-1:
    <<: *node
    environment:
      <<: *settings
      NODE_NAME: tern@tern-1
    ports: ["1700:1700/udp", "3001:3001", "1883:1883", "8080:8080"]
    volumes: ["data-1:/var/lib/tern"]
  tern-2:
    <<: *node
    environment:
      <<: *settings
      NODE_NAME: tern@tern-2
    ports: ["1800:1700/udp", "3101:3001", "1983:1883", "8180:8080"]
    volumes: ["data-2:/var/lib/tern"]
  tern-3:
    <<: *node
    environment:
      <<: *settings
      NODE_NAME: tern@tern-3
    ports: ["1900:1700/udp", "3201:3001", "2083:1883", "8280:8080"]
    volumes: ["data-3:/var/lib/tern"]

volumes:
  data-1:
  data-2:
  data-3:
