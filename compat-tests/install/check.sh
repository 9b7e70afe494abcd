#!/usr/bin/env bash
# Installs Ottla in each of the ways in docs/install.md, outside the checkout, and lets kcat write and read a record:
#   check.sh CACHE WAY...
# Runs in an empty directory, as root, with podman's storage set to one of its own. `dist` comes before the packages.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
checkout=${here%/*/*}
target=$(cd "$checkout" && realpath -m "${CARGO_TARGET_DIR:-target}")
packages=$target/packages/$(uname -m)
cache=$1
shift
export CARGO_HOME=${CARGO_HOME:-$HOME/.cargo} RUSTUP_HOME=${RUSTUP_HOME:-$HOME/.rustup}
trap 'podman rm --all --force --volumes --time 0 > /dev/null' EXIT

# Runs with `sh -c`, where KAFKA_BOOTSTRAP_SERVERS names a broker.
# shellcheck disable=SC2016
round_trip='echo hello | timeout 60 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t greetings &&
    [ "$(timeout 60 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -G group -X auto.offset.reset=earliest -q -c 1 greetings)" = hello ]'

serves() { # PROGRAM
    "$1" --version | grep -E '^ottla [0-9.]+ \([0-9a-f]{8}\)$'
    "$1" run -- sh -c "$round_trip"
}

# Talks to 127.0.0.1:9092 in the container's own network.
container_serves() { # CONTAINER
    local pid
    pid=$(podman inspect --format '{{.State.Pid}}' "$1")
    for _ in $(seq 600); do
        nsenter --net --target "$pid" kcat -b 127.0.0.1:9092 -L -m 1 > /dev/null 2>&1 && break
        sleep 0.1
    done
    KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:9092 nsenter --net --target "$pid" sh -c "$round_trip"
}

images_serve() { # TAG
    for image in "ottla:$1" "ottla-kafka:$1"; do
        id=$(podman run --detach --network none "$image")
        container_serves "$id"
        [ "$(stat --format %u "/proc/$(podman inspect --format '{{.State.Pid}}' "$id")")" != 0 ]
        podman cp "$id:/etc/ssl/certs/ca-certificates.crt" - | grep -a 'BEGIN CERTIFICATE' > /dev/null
        podman cp "$id:/licenses/THIRD-PARTY-LICENSES.txt" - | grep -a 'jemalloc' > /dev/null
    done
    podman exec "$id" bash -c 'nc -z 127.0.0.1 9092 && kafka-topics.sh --bootstrap-server PLAINTEXT://127.0.0.1:9092 --list'
    podman exec "$id" bash -ec 'ottla container --print | sed "s/909/809/g; s/combined/second/" > second.properties
        kafka-storage format -t "$(kafka-storage random-uuid)" -c second.properties -r 4.0
        kafka-server-start -daemon second.properties
        zookeeper-server-start > /dev/null 2>&1 &
        timeout 60 sh -c "until nc -z 127.0.0.1 8092 && nc -z 127.0.0.1 2181; do sleep 0.1; done"'
    id=$(podman run --detach --network none "ottla:$1" --console)
    container_serves "$id"
    podman exec "$id" ottla topic describe greetings
    podman cp "$id:/data/greetings-0" - > /dev/null
    podman logs "$id" 2>&1 | grep -F 'http://0.0.0.0:9404'
    podman run --rm --network none "ottla:$1" --version | grep -E '\([0-9a-f]{8}\)$'
    id=$(podman run --detach --network none --env KAFKA_CFG_NODE_ID=0 --env KAFKA_CFG_PROCESS_ROLES=controller,broker \
        --env KAFKA_CFG_LISTENERS=PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093 \
        --env KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER --env KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@127.0.0.1:9093 \
        "ottla-kafka:$1")
    container_serves "$id"
    podman exec "$id" test -d /bitnami/kafka/data/greetings-0
}

way_cargo() {
    # The folder of the build only saves time on the next run.
    cargo install --quiet --locked --root cargo --target-dir "$target/install" --git "file://$checkout" ottla
    serves cargo/bin/ottla
    cargo/bin/ottla --version | grep -F "$(git -C "$checkout" rev-parse HEAD | cut -c 1-8)"
}

way_dist() {
    (cd "$checkout" && cargo x dist)
    (cd "$packages" && sha256sum --check --quiet SHA256SUMS)
}

way_tarball() {
    tar --extract --file "$packages"/ottla-*-linux.tar.gz
    serves ottla-*-linux/ottla
    test -s ottla-*-linux/licenses/THIRD-PARTY-LICENSES.txt
}

way_wheel() {
    python3 -m venv venv
    venv/bin/pip install --quiet --disable-pip-version-check "$packages"/ottla-*.whl pytest==9.2.0
    serves venv/bin/ottla
    cp "$here/test_fixtures.py" .
    venv/bin/pytest --quiet --strict-markers test_fixtures.py
}

way_deb() {
    id=$(podman run --detach --network none --systemd always --cap-add SYS_ADMIN --volume "$packages:/packages:ro" \
        localhost/debian-with-systemd /lib/systemd/systemd)
    inside() { podman exec "$id" bash -euo pipefail -c "$1"; }
    inside 'until systemctl is-active --quiet basic.target; do sleep 0.1; done 2> /dev/null'
    inside 'apt-get install -y --no-install-recommends /packages/ottla_*.deb && systemd-analyze verify --man=no ottla.service'
    # The command returns when the node has reported that it is ready.
    inside 'timeout 120 systemctl enable --now ottla && ottla topic list'
    container_serves "$id"
    node=$(inside 'systemctl show --property MainPID ottla')
    inside 'dpkg --install /packages/ottla_*.deb && perl -c /etc/needrestart/conf.d/ottla.conf'
    [ "$(inside 'systemctl show --property MainPID ottla')" = "$node" ]
    inside 'systemd-analyze security --threshold 20 ottla.service | tail -1'
    inside 'systemctl kill --signal KILL ottla && until ottla topic list 2> /dev/null | grep greetings; do sleep 0.2; done'
    inside 'systemctl kill --signal HUP ottla && sleep 1 && until ottla topic list 2> /dev/null | grep greetings; do sleep 0.2; done'
    inside 'source /usr/share/bash-completion/completions/ottla && complete -p ottla && test -s /usr/share/man/man1/ottla.1.gz'
    inside 'apt-get purge -y ottla && ! systemctl is-active ottla && ls -d /var/lib/ottla/greetings-0'
}

way_images() {
    for archive in "$packages"/*-image.tar.gz; do gunzip --stdout "$archive" | podman load --quiet; done
    images_serve "$(basename "$packages"/ottla-kafka-* | cut -d - -f 3)"
}

way_dockerfile() {
    # The volumes give the stand-in for the base image its toolchain, and the libraries that `dist` has compiled.
    # The folder `debug` is not shared: `cargo x` has the checkout's path compiled in.
    local build=(podman build --file "$checkout/docker/Dockerfile" --network host)
    for folder in "$CARGO_HOME" "$RUSTUP_HOME"; do build+=(--volume "$folder:$folder"); done
    for folder in dist "$(uname -m)-unknown-linux-musl"; do build+=(--volume "$target/$folder:/build/target/$folder"); done
    "${build[@]}" --tag ottla:source "$checkout"
    "${build[@]}" --tag ottla-kafka:source --target kafka "$checkout"
    images_serve source
}

podman image exists localhost/debian-with-systemd || "$here/base.sh" "$cache"
for way in "$@"; do
    echo "== $way"
    "way_$way"
done
echo "installed: $*"
