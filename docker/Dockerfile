# Two images with the same static program, for the architecture that they are built on or for (--platform).
#   docker build -f docker/Dockerfile -t ottla:0.7.0 .                         the program and CA certificates
#   docker build -f docker/Dockerfile --target kafka -t ottla-kafka:0.7.0 .    takes the place of apache/kafka
# The target `kerberos` is like `kafka`, with a program that is linked to Debian's libraries and has Kerberos.
FROM docker.io/library/rust:1.100.1-bookworm AS build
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

FROM docker.io/library/debian:bookworm-slim AS base
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates netcat-openbsd procps wget \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 10001 -g 0 -m 775 /empty/data && mkdir -m 1777 /empty/tmp

# Takes KAFKA_* variables, has Kafka's paths, and runs as the same user.
FROM base AS kafka-files
COPY docker/kafka /tmp/kafka
RUN sh /tmp/kafka/install.sh / && rm -r /tmp/kafka /empty
USER appuser
WORKDIR /home/appuser
VOLUME ["/etc/kafka/secrets", "/var/lib/kafka/data", "/mnt/shared/config"]
EXPOSE 9092
CMD ["/etc/kafka/docker/run"]

FROM kafka-files AS kafka
COPY --from=program /ottla /usr/local/bin/ottla
COPY --from=program /licenses /licenses

FROM docker.io/library/rust:1.100.1-bookworm AS build-kerberos
WORKDIR /build
COPY . .
RUN { [ ! -d .git ] || mkdir -p .git/objects; } && cargo x dist --native --kerberos tarball \
    && cp -r "target/packaging/$(uname -m)-kerberos/program" /program

FROM kafka-files AS kerberos
USER root
RUN apt-get update && apt-get install -y --no-install-recommends libgssapi-krb5-2 && rm -rf /var/lib/apt/lists/*
COPY --from=build-kerberos /program/ottla /usr/local/bin/ottla
COPY --from=build-kerberos /program/licenses /licenses
USER appuser

FROM scratch
COPY --from=base /empty/ /
COPY --from=base /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=program / /
COPY --from=base /usr/share/doc/ca-certificates/copyright /licenses/ca-certificates.txt
COPY docker/server.properties /
# Not USER, with which a volume that root has written could not be opened. A node becomes this user if it owns the data.
ENV OTTLA_USER=10001
# For `docker run IMAGE --console`, whose arguments replace CMD.
ENV OTTLA_IMAGE_CONFIG=/server.properties
# The usual directories, and / for `docker exec NAME ottla`.
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/
VOLUME /data
EXPOSE 9092
# SIGTERM, which is what `docker stop` sends, stops it cleanly.
ENTRYPOINT ["/ottla"]
CMD ["serve", "--config", "/server.properties"]
