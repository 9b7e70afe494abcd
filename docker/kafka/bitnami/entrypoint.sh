#!/bin/bash
set -e
# shellcheck source=/dev/null
. /opt/bitnami/scripts/kafka-env.sh
[[ $* != */run.sh* ]] || /opt/bitnami/scripts/kafka/setup.sh
exec "$@"
