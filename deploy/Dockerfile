# The image of a Tern node; see docs/operate/containers.md. In the root of the repository:
#   docker build -f deploy/Dockerfile -t localhost/tern:0.5.0 .
FROM rust:1.100-bookworm AS build
COPY --from=node:26-bookworm-slim /usr/local /usr/local
WORKDIR /source
COPY . .
ENV REQUIRE_WEB_PAGE=1
RUN cargo build --locked --release -p tern
RUN deploy/image.sh target/release/tern /image

# The image has the program and the C library, but no shell. `make dist` reads this stage, too.
FROM scratch
COPY --from=build /image/files /
COPY --from=build --chown=10001:10001 /image/volume /var/lib/tern
# Kubernetes accepts only a number as proof that the user is not root.
USER 10001:10001
# The data folder must belong to the user. The top folder of a volume often belongs to root.
ENV TERN_DATA=/var/lib/tern/data
ENV DIST_MIN=6900 DIST_MAX=6909
ENV PATH=/usr/bin
VOLUME /var/lib/tern
# Gateways, MQTT, HTTP.
EXPOSE 1700/udp 1680/udp 1883 3001 8080
# Other nodes, and their discovery by multicast.
EXPOSE 6900-6909 4369/udp 4370/udp
# A node that waits for other nodes counts as healthy, because a restart would not help it.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5m CMD ["tern", "health", "--live"]
ENTRYPOINT ["tern"]
CMD ["serve"]
