#!/bin/bash
# Puts mounted files where Bitnami's settings expect them, and runs the user's scripts once for each volume.
set -e
shopt -s nullglob
# shellcheck source=/dev/null
. /opt/bitnami/scripts/kafka-env.sh
readonly config=/opt/bitnami/kafka/config marker=/bitnami/kafka/.user_scripts_initialized

for file in "${KAFKA_MOUNTED_CONF_DIR:-/bitnami/kafka/config}"/*; do
    # The node reads this one where it is.
    [[ $file == */server.properties || $file -ef $config/${file##*/} ]] || cp -RLf "$file" "$config/"
done

scripts=(/docker-entrypoint-initdb.d/*)
[[ ${#scripts[@]} -gt 0 && ! -e $marker ]] || exit 0
# The scripts may read and edit the settings. The file stays only if they have changed it, and all have succeeded.
stock=/usr/share/ottla/stock/opt/kafka/config/server.properties
if [[ ! -e $config/server.properties || $(< "$config/server.properties") == "$(< "$stock")" ]]; then
    generated=$(ottla container --print)
    printf '%s\n' "$generated" > "$config/server.properties"
    trap '[[ -e $marker && $(< "$config/server.properties") != "$generated" ]] || rm "$config/server.properties"' EXIT
fi
export KAFKA_HOME=/opt/bitnami/kafka KAFKA_CONF_DIR=$config KAFKA_CONF_FILE=$config/server.properties
for script in "${scripts[@]}"; do
    if [[ $script != *.sh ]]; then
        echo "$script is not run: its name does not end in .sh" >&2
        continue
    fi
    echo "running $script" >&2
    if [[ -x $script ]]; then "$script"; else bash -e "$script"; fi || { echo "$script has failed" >&2 && exit 1; }
done
touch "$marker"
