#!/usr/bin/env bash
# Imports stand-ins for the Dockerfile's base images into podman, so that no registry is needed: base.sh CACHE.
# Both are a Debian that debootstrap makes. `rust` gets this machine's toolchain when the image is built (check.sh).
set -euo pipefail
cache=$1/debian-bookworm

if [ ! -e "$cache/done" ]; then
    rm -rf "$cache" && mkdir -p "$cache"
    root=$cache/root
    /usr/sbin/debootstrap --variant=minbase bookworm "$root" > "$cache/log"
    save() { chroot "$root" apt-get clean && tar --directory "$root" --create --file "$cache/$1.tar" .; }
    add() { DEBIAN_FRONTEND=noninteractive chroot "$root" apt-get install -y --no-install-recommends "$@" >> "$cache/log"; }
    save slim
    add systemd
    save systemd
    add gcc git libc6-dev make
    save rust
    rm -rf "$root" && touch "$cache/done"
fi

podman import --quiet "$cache/slim.tar" docker.io/library/debian:bookworm-slim
podman import --quiet "$cache/systemd.tar" localhost/debian-with-systemd
podman import --quiet "$cache/rust.tar" docker.io/library/rust:1.100.1-bookworm \
    --change "ENV CARGO_HOME=$CARGO_HOME" --change "ENV RUSTUP_HOME=$RUSTUP_HOME" \
    --change "ENV PATH=$CARGO_HOME/bin:/usr/sbin:/usr/bin:/sbin:/bin"
