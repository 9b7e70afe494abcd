#!/bin/sh
# Lays out the files by which scripts know the images apache/kafka, confluentinc/cp-kafka and bitnami/kafka:
# install.sh ROOT. ROOT has a shell, and ottla in its PATH.
set -eu
here=$(dirname "$0")
root=${1%/}

echo 'appuser:x:1000:1000::/home/appuser:/bin/bash' >> "$root/etc/passwd"
echo 'appuser:x:1000:' >> "$root/etc/group"

install_file() { # FILE DIRECTORY NAME...
    file=$1 directory=$root$2
    shift 2
    mkdir -p "$directory"
    for name in "$@"; do
        cp "$here/$file" "$directory/$name"
        chmod 755 "$directory/$name"
    done
}
install_file run /etc/kafka/docker run
# Test libraries run these one by one, and edit `configure` before.
install_file run /etc/confluent/docker run launch
install_file configure /etc/confluent/docker configure
touch "$root/etc/confluent/docker/bash-config"

install_file tool /opt/kafka/bin tool
for name in kafka-broker-api-versions kafka-cluster kafka-configs kafka-console-consumer kafka-console-producer \
    kafka-consumer-groups kafka-leader-election kafka-metadata-quorum kafka-reassign-partitions kafka-server-start \
    kafka-storage kafka-topics zookeeper-server-start; do
    ln -s tool "$root/opt/kafka/bin/$name.sh"
    ln -s /opt/kafka/bin/tool "$root/usr/bin/$name"
    ln -s /opt/kafka/bin/tool "$root/usr/bin/$name.sh"
done

for directory in /home/appuser /opt/kafka/config /etc/kafka/secrets /var/lib/kafka/data /mnt/shared/config \
    /bitnami/kafka /opt/bitnami; do
    mkdir -p "$root$directory"
done
ln -s /opt/kafka "$root/opt/bitnami/kafka"
chown -R 1000:1000 "$root/home/appuser" "$root/opt/kafka" "$root/etc/kafka" "$root/etc/confluent" \
    "$root/var/lib/kafka" "$root/mnt/shared" "$root/bitnami"
