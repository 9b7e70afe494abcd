# Two images with the same static binary.
#   docker build -f docker/Dockerfile -t ottla .                         nothing but the binary
#   docker build -f docker/Dockerfile --target kafka -t ottla-kafka .    takes the place of apache/kafka
FROM rust:1.95.0-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends musl-tools && rm -rf /var/lib/apt/lists/*
RUN rustup target add x86_64-unknown-linux-musl
WORKDIR /build
COPY . .
RUN cargo build --profile dist --locked --target x86_64-unknown-linux-musl --package ottla \
    && mkdir -p /image/data /image/tmp \
    && cp target/x86_64-unknown-linux-musl/dist/ottla /image/ottla

# Takes KAFKA_* variables, has Kafka's paths, and runs as the same user.
FROM alpine:3.22 AS kafka
RUN apk add --no-cache bash
COPY --from=build /image/ottla /usr/local/bin/ottla
COPY docker/kafka /tmp/kafka
RUN sh /tmp/kafka/install.sh / && rm -r /tmp/kafka
USER appuser
WORKDIR /home/appuser
VOLUME ["/etc/kafka/secrets", "/var/lib/kafka/data", "/mnt/shared/config"]
EXPOSE 9092
CMD ["/etc/kafka/docker/run"]

FROM scratch
COPY --from=build /image/ /
VOLUME /data
EXPOSE 9092
# SIGTERM, which is what `docker stop` sends, stops it cleanly.
ENTRYPOINT ["/ottla"]
CMD ["serve", "--config", "/server.properties"]
