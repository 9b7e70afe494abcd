# shellcheck shell=bash
# Runs the blocks of the operator's pages, each after the failure that it is about. See manual.rs.
# It begins with the stopped nodes of docs/cluster.md, whose topic has the numbers up to 2000.

declare -a pid
node=1
written=2000

start() { ottla serve --config "node-$1.properties" >>"node-$1.log" 2>&1 & pid[$1]=$!; }
stop() { kill "${pid[$1]}"; wait "${pid[$1]}"; }
crash() { kill -KILL "${pid[$1]}"; wait "${pid[$1]}" || true; }
ready() { until curl -fs "http://127.0.0.1:$((9400 + $1))/ready"; do kill -0 "${pid[$1]}"; sleep 1; done; }
fenced() { until ottla broker list | grep "^$1 .*fenced"; do sleep 1; done; }
start_all() { for each; do start "$each"; done; for each; do ready "$each"; done; }

# Stand-ins for the machine of the node $node.
hostname() { echo "node-$node"; }
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
systemctl() {
    if [ "$1" != start ]; then stop "$node"; fi
    if [ "$1" != stop ]; then start "$node"; ready "$node"; fi
}
on() { node=$1; "$2"; }

# Stand-ins for Kafka's scripts. manual.rs sets $classpath.
tool() { java -Xmx256m -XX:TieredStopAtLevel=1 -cp "${classpath:?}" "org.apache.kafka.tools.$1" "${@:2}"; }
kafka-cluster.sh() { tool ClusterTool "$@"; }
kafka-configs.sh() { tool ConfigCommand "$@"; }
kafka-consumer-groups.sh() { tool consumer.group.ConsumerGroupCommand "$@"; }
kafka-leader-election.sh() { tool LeaderElectionCommand "$@"; }
kafka-topics.sh() { tool TopicCommand "$@"; }
kafka-reassign-partitions.sh() {
    # The reader repeats --verify until the reassignment is complete.
    if [ "${*: -1}" = --verify ]; then ottla partition move --wait; fi
    tool reassign.ReassignPartitionsCommand "$@"
}

# Writes 1,000 more records. Fails unless the topic has every record that was written.
check() {
    seq $((written + 1)) $((written + 1000)) | sed 's/.*/&:&/' | ottla produce orders --key-separator :
    written=$((written + 1000))
    ottla consume orders --from earliest --until latest | sort -nu | cmp - <(seq $written)
}
healthy() { until ottla cluster health --max-disk-usage 100; do sleep 1; done; check; }

start_all 1 2 3
healthy
production.checklist-for-production.1
production.checklist-for-production.2
production.checklist-for-production.3
ottla config get --topic orders min.insync.replicas | grep -E 'min.insync.replicas\W+2'
for each in 1 2 3; do on $each operations.rolling-upgrade.1; check; done

sed '1,5s/1\b/4/g; s/127.0.0.4/127.0.0.1/g; s/,CONTROLLER:.*//; s/broker,controller/broker/
    s/rack-4/rack-1/; s|data/4|data/4-first,data/4-second|' node-1.properties >node-4.properties
healthy
on 4 operations.add-a-broker.1
healthy

crash 4; rm -r data/4-second; fenced 4
on 4 disks.a-lost-disk.1
healthy

before_tasks() {
    ottla topic create payments --partitions 1 --replication-factor 2
    seq 10 | ottla produce payments
    ottla group seek billing payments --to-latest
}
after_tasks() {
    healthy
    ottla topic list | grep -E '^payments +2 +3\b'
    ottla group describe billing | grep 'total lag: 10$'
    ottla quota list | grep alice
    test "$(ottla broker list | grep -c '^[0-9]')" = 3
    ottla quota remove --user alice
    ottla topic delete payments
}

before_tasks
everyday-tasks.add-partitions.1
everyday-tasks.reassign-partitions.1
everyday-tasks.raise-the-replication-factor.1
on 4 everyday-tasks.decommission-a-broker.1
everyday-tasks.elect-preferred-leaders.1
everyday-tasks.reset-offsets.1
everyday-tasks.set-quotas.1
everyday-tasks.who-is-connected.1 | grep ' ottla '
everyday-tasks.who-is-connected.2
everyday-tasks.what-a-team-costs.1 | grep User:ANONYMOUS
everyday-tasks.which-topics-nobody-uses.1 | grep '^payments '
everyday-tasks.who-changed-a-setting.1 | grep 'complete since'
after_tasks

# The same with Kafka's tools.
export brokers=$KAFKA_BOOTSTRAP_SERVERS
start_all 4
ottla config unset --broker 4 cordoned.log.dirs
before_tasks
everyday-tasks.add-partitions.2
everyday-tasks.reassign-partitions.2
everyday-tasks.raise-the-replication-factor.2
everyday-tasks.decommission-a-broker.2
on 4 everyday-tasks.decommission-a-broker.3
everyday-tasks.elect-preferred-leaders.2
everyday-tasks.reset-offsets.2
everyday-tasks.set-quotas.2
after_tasks

crash 2; rm -r data/2; fenced 2
check
on 2 disks.a-lost-disk.1
healthy

# A disk is lost while all nodes are down.
for each in 1 2 3; do kill -KILL "${pid[each]}"; done
wait; rm -r data/3
start_all 1 2
on 3 disks.a-lost-disk.1
healthy

on 1 recovery.back-up.1
stop 3; echo rot >data/3/__cluster_metadata-0/quorum-state
on 3 recovery.one-damaged-copy.1
start_all 3
healthy

cluster_id=$(ottla cluster id)
for each in 1 2 3; do crash $each; done
rm -r data/2 data/3
for each in 2 3; do ottla format --cluster-id="$cluster_id" --config node-$each.properties; done
for each in 1 2 3; do on $each recovery.rebuild.1; done
recovery.rebuild.2
for each in 1 2 3; do on $each recovery.rebuild.3; done
start_all 1 2 3
healthy

controllers.make-a-static-quorum-dynamic.1
check
for each in 1 2 3; do crash $each; done

# A second cluster, with a dynamic quorum.
for each in 31 32 33; do cat >node-$each.properties <<END
node.id=$each
listeners=PLAINTEXT://127.0.0.1:91$each,CONTROLLER://127.0.0.1:92$each
ottla.metrics.listener=127.0.0.1:94$each
log.dirs=data/$each
process.roles=broker,controller
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=127.0.0.1:9231,127.0.0.1:9232,127.0.0.1:9233
END
done
export KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:9131,127.0.0.1:9132,127.0.0.1:9133
written=0
on 31 controllers.start-a-dynamic-quorum.1
for each in 32 33; do on $each controllers.add-a-controller.1; done
ottla topic create orders --partitions 6 --replication-factor 3
healthy

# The new disk is first formatted as a quorum of its own, by mistake.
crash 32; rm -r data/32; fenced 32
ottla format --cluster-id="$(ottla cluster id)" --config node-32.properties --standalone
start 32; wait "${pid[32]}" || true
grep "an older cluster with the same id" node-32.log
mv data/32 split-off
controllers.replace-a-lost-controller.1
on 32 controllers.add-a-controller.1
healthy

# The cluster shrinks, with internal topics that have a minimum ISR of their own.
ottla group seek billing orders --to-latest
ottla topic create __transaction_state --partitions 2 --replication-factor 3 --config min.insync.replicas=2
for each in 31 32 33; do on $each operations.shrink-to-two-brokers.1; on $each operations.rolling-upgrade.1; done
healthy
on 33 operations.shrink-to-two-brokers.2
controllers.remove-a-controller.1
check
on 33 operations.shrink-to-two-brokers.3
healthy
test "$(ottla topic list --internal | grep -cE '^(orders|__consumer_offsets|__transaction_state) +[0-9]+ +2 ')" = 3
ottla config get --topic __transaction_state min.insync.replicas | grep -E 'min.insync.replicas\W+1'
