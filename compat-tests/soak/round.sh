#!/usr/bin/env bash
# round.sh NUMBER CLIENT: one client's round of the soak. Each name is new, so whatever a node keeps for a name adds up.
# Needs OTTLA, and KAFKA_BOOTSTRAP_SERVERS.
set -euxo pipefail
name=soak-$1-$2

ottla() { timeout 120 "$OTTLA" "$@" -X "client.id=$name"; }
kcat() { timeout 120 kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -X "client.id=$name" "$@"; }
records() { seq 200 | sed "s/.*/&:$name-&/"; }
# Fails unless the input has each of this round's records once.
check() { grep ":$name-" | sort -n | diff - <(records); }

# Topics that last: segments roll, retention deletes, and the cleaner compacts.
for policy in delete compact; do
  topic=$policy-$2
  ottla topic create "$topic" --if-not-exists --partitions 3 --config "cleanup.policy=$policy"
  records | ottla produce "$topic" --key-separator : --compression lz4
  ottla consume "$topic" --group "$topic" --from earliest --max-messages 200 --format '%k:%v\n' | check
done

# A topic with a transaction, a reassignment, and a group of each kind.
ottla quota set --client "$name" producer_byte_rate=100MiB
ottla topic create "$name" --partitions 2 --replication-factor 2 --config retention.ms=-1
records | kcat -P -t "$name" -K : -X "transactional.id=$name"
ottla partition move --topic "$name" --replication-factor 3
kcat -G "$name-classic" -X auto.offset.reset=earliest -e -f '%k:%s\n' "$name" | check
ottla consume "$name" --group "$name" --from earliest --max-messages 200 --format '%k:%v\n' | check
ottla config set --group "$name-share" share.auto.offset.reset=earliest
ottla consume "$name" --share "$name-share" --max-messages 200 --format '%k:%v\n' | check

# The other groups, the producer ids and the transactional id are left to expire.
ottla group delete "$name-share"
ottla config unset --group "$name-share" share.auto.offset.reset
ottla quota remove --client "$name"
ottla topic delete "$name"
ottla partition elect
