#!/bin/bash
# Resolves the variables whose values come from a file or a command. One that fails stops the start.
for name in KAFKA_{MOUNTED_CONF_DIR,CLUSTER_ID,KRAFT_CLUSTER_ID,INITIAL_CONTROLLERS,SKIP_KRAFT_STORAGE_INIT} \
    KAFKA_CFG_{CONTROLLER_QUORUM_BOOTSTRAP_SERVERS,SASL_ENABLED_MECHANISMS} KAFKA_{,HEAP_}OPTS JAVA_TOOL_OPTIONS; do
    origin=${name}_FILE
    [[ -n ${!origin-} ]] || continue
    value=$(cat -- "${!origin}") || { echo "$origin cannot be read" >&2 && exit 2; }
    # Editors add a byte-order mark, carriage returns and blanks, which would become part of an id or a path.
    value=${value#$'\xef\xbb\xbf'}
    value=${value%"${value##*[![:space:]]}"}
    export "$name=$value"
    unset "$origin"
done
for name in BROKER_ID KAFKA_{BROKER_ID,NODE_ID,CONTROLLER_QUORUM_VOTERS,CONTROLLER_QUORUM_BOOTSTRAP_SERVERS}; do
    origin=${name}_COMMAND
    [[ -n ${!origin-} ]] || continue
    value=$(bash -c "${!origin}") || { echo "$origin has failed" >&2 && exit 2; }
    export "KAFKA_CFG_${name#KAFKA_}=$value"
    unset "$origin"
done
