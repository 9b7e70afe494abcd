#!/bin/sh
# Lays out the files by which scripts know the images apache/kafka, confluentinc/cp-kafka and bitnami/kafka:
# install.sh ROOT. ROOT has a shell, and ottla in its PATH.
set -eu
here=$(dirname "$0")
root=${1%/}

echo 'appuser:x:1000:1000::/home/appuser:/bin/bash' >> "$root/etc/passwd"
echo 'appuser:x:1000:' >> "$root/etc/group"

install_files() { # DIRECTORY FILE...
    directory=$root$1
    shift
    mkdir -p "$directory"
    install -m 755 "$@" "$directory"
}
# A start passes through the scripts of all three images, so that one which a user has replaced or edited is run.
install_files /etc/kafka/docker "$here"/apache/*
install_files /etc/confluent/docker "$here"/confluent/*
install_files /usr/share/ottla/confluent "$here"/confluent/*
install_files /opt/bitnami/scripts/kafka "$here"/bitnami/entrypoint.sh "$here"/bitnami/setup.sh "$here"/bitnami/run.sh
install_files /opt/bitnami/scripts "$here"/bitnami/kafka-env.sh
install_files /usr/share/ottla "$here"/node
for hook in /etc/kafka/docker/bash-config /etc/kafka/docker/configureDefaults /etc/kafka/docker/configure \
    /etc/confluent/docker/bash-config; do
    touch "$root$hook"
    chmod 755 "$root$hook"
done
ln -s /opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh "$root/"

install_files /opt/kafka/bin "$here/tool"
while read -r name; do
    ln -s tool "$root/opt/kafka/bin/$name.sh"
    ln -s /opt/kafka/bin/tool "$root/usr/bin/$name"
    ln -s /opt/kafka/bin/tool "$root/usr/bin/$name.sh"
done < "$here/tools.txt"

for directory in /home/appuser /opt/kafka/config /etc/kafka/secrets /var/lib/kafka/data /mnt/shared/config \
    /bitnami/kafka/config /bitnami/kafka/data; do
    mkdir -p "$root$directory"
done
ln -s /opt/kafka "$root/opt/bitnami/kafka"
# Scripts edit these files, or start a node with them. The copies tell whether they have been edited.
for directory in /opt/kafka/config /opt/kafka/config/kraft /etc/kafka /etc/kafka/kraft /etc/kafka/docker; do
    mkdir -p "$root$directory" "$root/usr/share/ottla/stock$directory"
    file=$root$directory/server.properties
    install -m 644 "$here/server.properties" "$file"
    case $directory in
    /opt/kafka/config | /etc/kafka)
        # Kafka 4's files are formatted with --standalone.
        sed -i 's/quorum.voters=1@/quorum.bootstrap.servers=/; s|^advertised.*|&,CONTROLLER://localhost:9093|' "$file"
        ;;
    esac
    cp "$file" "$root/usr/share/ottla/stock$directory/"
done
# Bitnami's user 1001, like any user without an entry, has the group 0.
for directory in /home/appuser /opt/kafka /etc/kafka /etc/confluent /var/lib/kafka /mnt/shared /bitnami; do
    chown -R 1000:0 "$root$directory"
    chmod -R g+w "$root$directory"
done
# That user does not own its log directory, so its node could not close the directory to other accounts.
chmod o-rwx "$root/bitnami/kafka/data"
