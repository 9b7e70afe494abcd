#!/bin/bash
# Runs the node. Arguments and KAFKA_EXTRA_FLAGS are those of kafka-server-start: --override KEY=VALUE.
set -e
# shellcheck source=/dev/null
. /opt/bitnami/scripts/kafka-env.sh
jaas=/opt/bitnami/kafka/config/kafka_jaas.conf
if [[ -e $jaas ]]; then
    export KAFKA_OPTS="-Djava.security.auth.login.config=$jaas ${KAFKA_OPTS-}"
fi
flags=${KAFKA_EXTRA_FLAGS-}
unset KAFKA_EXTRA_FLAGS
set -f
# shellcheck disable=SC2086
exec /usr/share/ottla/node $flags "$@" container
