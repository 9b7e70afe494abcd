# Two images with the same static program, for the architecture that they are built on or for (--platform).
#   docker build -f docker/Dockerfile -t ottla .                         the program and CA certificates
#   docker build -f docker/Dockerfile --target kafka -t ottla-kafka .    takes the place of apache/kafka
FROM docker.io/library/rust:1.95.0-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends musl-tools && rm -rf /var/lib/apt/lists/*
WORKDIR /build
COPY . .
# The context has no git objects. With an empty directory for them, git still reads the commit's id.
RUN mkdir -p /program/licenses && { [ ! -d .git ] || mkdir -p .git/objects; } \
    && target=$(uname -m)-unknown-linux-musl \
    && rustup target add "$target" \
    && cargo build --profile dist --locked --target "$target" \
    && cp "target/$target/dist/ottla" /program/ \
    && cp LICENSE /program/licenses/ \
    && cargo x licences > /program/licenses/THIRD-PARTY-LICENSES.txt

# `cargo x dist` replaces this stage by the program that it has built (--build-context program=DIRECTORY).
FROM scratch AS program
COPY --from=build /program/ /

FROM docker.io/library/debian:bookworm-slim AS roots
RUN apt-get update && apt-get install -y --no-install-recommends bash-static busybox-static ca-certificates
COPY docker/roots.sh docker/server.properties /docker/
COPY docker/kafka /docker/kafka
COPY --from=program / /program/
RUN sh /docker/roots.sh /program /roots

# Takes KAFKA_* variables, has Kafka's paths, and runs as the same user.
FROM scratch AS kafka
COPY --from=roots /roots/kafka/ /
ENV PATH=/usr/local/bin:/usr/bin:/bin
USER appuser
WORKDIR /home/appuser
VOLUME ["/etc/kafka/secrets", "/var/lib/kafka/data", "/mnt/shared/config"]
EXPOSE 9092
CMD ["/etc/kafka/docker/run"]

FROM scratch
COPY --from=roots /roots/ottla/ /
VOLUME /data
EXPOSE 9092
# SIGTERM, which is what `docker stop` sends, stops it cleanly.
ENTRYPOINT ["/ottla"]
CMD ["serve", "--config", "/server.properties"]
