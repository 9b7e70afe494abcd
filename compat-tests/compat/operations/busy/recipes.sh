# shellcheck shell=bash
# Runs the manual's blocks on the busy cluster, whose writers never stop. See recipes.rs.
#
# These blocks do not run, because their page says to stop all nodes first:
#   recovery.rebuild.1 recovery.rebuild.2 recovery.rebuild.3
# This one starts a new cluster:
#   controllers.start-a-dynamic-quorum.1
# These use Kafka's tools in place of ottla:
#   everyday-tasks.add-partitions.2 everyday-tasks.reassign-partitions.2 everyday-tasks.raise-the-replication-factor.2
#   everyday-tasks.decommission-a-broker.2 everyday-tasks.decommission-a-broker.3 everyday-tasks.reset-offsets.2
#   everyday-tasks.elect-preferred-leaders.2 everyday-tasks.set-quotas.2

# Requests go to descriptor 3 and are answered on 4, so that the blocks' own output and input cannot mix with them.
exec 3>&1 4<&0 1>&2 </dev/null
trap 'jobs -p | xargs -r kill || true' EXIT
PATH=$PWD/bin:$PATH
node=1

ask() { echo "$1 $2" >&3; read -r <&4; }
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
systemctl() {
    if [ "$1" != start ]; then ask stop "$node"; fi
    if [ "$1" != stop ]; then ask start "$node"; fi
}
on() { node=$1; "$2"; }
fenced() { until ottla broker list | grep "^$1 .*fenced"; do sleep 1; done; }
healthy() { until ottla cluster health --max-disk-usage 100; do sleep 1; done; }
lose_disk() { ask kill "$1"; rm -r "$(readlink "data/$1")"; fenced "$1"; }

# Health rightly warns of the topic with one replica, and of the groups that make no progress.
ottla partition move --topic shop-drafts --replication-factor 3
ottla config set --broker-defaults ottla.group.stall.ms=3600000
healthy
production.checklist-for-production.1
production.checklist-for-production.2
production.checklist-for-production.3

records.copying-and-replaying.1
records.replay.1
records.rename.1
records.copy-to-staging.1
records.back-up-and-restore.1
records.erase-a-customers-records.1
records.editing-records.1
schema-registry.schema-registry.1
schema-registry.from-the-command-line.1
schema-registry.from-the-command-line.2
schema-registry.topics-that-demand-a-schema.1
queues.a-worker.1
queues.a-worker.2
queues.a-worker.3 | grep 'failed: seven'

for each in 1 2 3; do on $each operations.rolling-upgrade.1; done
healthy
on 4 operations.add-a-broker.1
healthy

# The examples start with a topic that has two replicas.
ottla partition move --topic shop-clicks --replication-factor 2
everyday-tasks.add-partitions.1
everyday-tasks.reassign-partitions.1
everyday-tasks.raise-the-replication-factor.1
on 4 everyday-tasks.decommission-a-broker.1
everyday-tasks.elect-preferred-leaders.1
everyday-tasks.reset-offsets.1
everyday-tasks.set-quotas.1
everyday-tasks.who-is-connected.1 | grep ' judge '
everyday-tasks.who-is-connected.2
everyday-tasks.what-a-team-costs.1 | grep User:admin
everyday-tasks.which-topics-nobody-uses.1 | grep '^shop-ledger '
everyday-tasks.who-changed-a-setting.1 | grep 'complete since'
healthy

lose_disk 2
on 2 disks.a-lost-disk.1
healthy

on 1 recovery.back-up.1
ask stop 3; echo rot >data/3/__cluster_metadata-0/quorum-state
until ottla cluster quorum; do sleep 1; done
on 3 recovery.one-damaged-copy.1
ask start 3
healthy

controllers.make-a-static-quorum-dynamic.1
sed -i --follow-symlinks '/^controller.quorum.voters=/ { s/voters/bootstrap.servers/; s/[0-9]@//g }' \
    node-[123].properties
lose_disk 2
controllers.replace-a-lost-controller.1
on 2 controllers.add-a-controller.1
healthy

for each in 1 2 3; do on $each operations.shrink-to-two-brokers.1; on $each operations.rolling-upgrade.1; done
healthy
on 3 operations.shrink-to-two-brokers.2
controllers.remove-a-controller.1
on 3 operations.shrink-to-two-brokers.3
healthy
