# shellcheck shell=bash
# Runs the blocks of docs/one-to-three.md, and then kills each node. See manual.rs, which sets $brokers and
# $packaged. The machine of node N has the address 127.0.0.1N.

declare -a pid
node=1
written=0

# Stand-ins for the machine of the node $node.
start() { exec ottla serve --config "node-$1.properties" --metrics="127.0.0.1$1:9404" >>"node-$1.log" 2>&1 & pid[$1]=$!; }
ready() { until curl -fs "http://127.0.0.1$1:9404/ready"; do kill -0 "${pid[$1]}"; sleep 0.2; done; }
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
systemctl() {
    if [ "$1" = enable ]; then return; fi
    if [ -n "${pid[node]:-}" ]; then kill "${pid[node]}"; wait "${pid[node]}"; fi
    start "$node"; ready "$node"
}
on() { node=$1; "$2"; }
# The page's command must not fail because the disk of the checks is nearly full.
ottla() { if [ "$1 $2" = "cluster health" ]; then command ottla "$@" --max-disk-usage 100; else command ottla "$@"; fi; }

# Writes 1,000 more records. Fails unless the topic has every record, and the group its offsets.
check() {
    seq $((written + 1)) $((written + 1000)) | ottla produce orders
    written=$((written + 1000))
    ottla consume orders --from earliest --until latest | sort -nu | cmp - <(seq $written)
    ottla group describe billing | grep "total lag: "
}

for each in 1 2 3; do sed "s|/var/lib/ottla|data/$each|" "${packaged:?}" >node-$each.properties; done
export KAFKA_BOOTSTRAP_SERVERS=127.0.0.1:9092
if [ "${brokers:?}" = 3 ]; then
    sed -i 's/127.0.0.1:/127.0.0.11:/g' node-?.properties
    export KAFKA_BOOTSTRAP_SERVERS=127.0.0.11:9092
fi
start 1; ready 1
ottla topic create orders --partitions 3
ottla topic create __transaction_state --partitions 2 --config min.insync.replicas=1 --config cleanup.policy=compact
ottla group seek billing orders --to-earliest
check
ottla cluster health --fail-on-warnings

if [ "$brokers" = 3 ]; then
    for each in 2 3; do
        sed -i "s/^node.id=1/node.id=$each/; s/broker,controller/broker/
            s|^listeners=.*|listeners=PLAINTEXT://127.0.0.1$each:9092|" node-$each.properties
        ottla format --cluster-id="$(ottla cluster id)" --config node-$each.properties
        start $each; ready $each
    done
    ottla topic create payments --partitions 3
    # These are problems, and would hide the exit code of the warning.
    for topic in __consumer_offsets __transaction_state; do
        ottla partition move --topic $topic --replication-factor 3
    done
    ottla cluster health >health.txt
    grep "^warning: quorum: controller 1 is the only voter" health.txt
fi

one-to-three.1-make-the-quorum-dynamic.1
for each in 1 2 3; do on $each one-to-three.2-give-each-node-the-clusters-settings.1; done
on 1 one-to-three.2-give-each-node-the-clusters-settings.2
export KAFKA_BOOTSTRAP_SERVERS=127.0.0.11:9092
check
for each in 2 3; do on $each one-to-three.3-add-the-other-two-nodes.1; check; done
one-to-three.4-give-the-topics-three-replicas.1
check
one-to-three.5-check-the-result.1
ottla config get --topic orders min.insync.replicas | grep -E 'min.insync.replicas\W+2'

export KAFKA_BOOTSTRAP_SERVERS=127.0.0.11:9092,127.0.0.12:9092,127.0.0.13:9092
for each in 1 2 3; do
    ottla check-config node-$each.properties
    kill -KILL "${pid[each]}"; wait "${pid[each]}" || true
    check
    start $each; ready $each
    until ottla cluster health; do sleep 1; done
done
