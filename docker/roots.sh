#!/bin/sh
# Lays out the file systems of both images: roots.sh PROGRAM_DIRECTORY OUTPUT_DIRECTORY. Runs on Debian.
set -eu
here=$(dirname "$0")
program=$1 ottla=$2/ottla kafka=$2/kafka

add_licence() { # ROOT PACKAGE
    cp "/usr/share/doc/$2/copyright" "$1/licenses/$2.txt"
}

for root in "$ottla" "$kafka"; do
    install -D -m 644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
    install -d -m 1777 "$root/tmp"
    cp -R "$program/licenses" "$root/"
    add_licence "$root" ca-certificates
done

mkdir "$ottla/data"
install -m 755 "$program/ottla" "$ottla/ottla"
install -m 644 "$here/server.properties" "$ottla/server.properties"

# Test libraries and health checks run shell scripts in the stand-in for Kafka's image.
install -D -m 755 "$program/ottla" "$kafka/usr/local/bin/ottla"
install -D -m 755 /bin/bash-static "$kafka/bin/bash"
install -m 755 /bin/busybox "$kafka/bin/busybox"
for applet in $(busybox --list); do
    [ -e "$kafka/bin/$applet" ] || ln -s busybox "$kafka/bin/$applet"
done
mkdir "$kafka/usr/bin"
ln -s /bin/busybox "$kafka/usr/bin/env"
add_licence "$kafka" bash-static
add_licence "$kafka" busybox-static
echo 'root:x:0:0::/:/bin/bash' > "$kafka/etc/passwd"
echo 'root:x:0:' > "$kafka/etc/group"
sh "$here/kafka/install.sh" "$kafka"
