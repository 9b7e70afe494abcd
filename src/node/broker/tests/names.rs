//! Clusters whose DNS is slow, fails, or gives out old addresses.

use host::simulation::{DnsFaults, Machine};
use host::troubles::Trouble;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::{DescribeQuorumRequest, ElectLeadersRequest};
use model::{ErrorCode, NodeId};

use crate::lab::{CLUSTER_ID, Lab, SECOND, batch, produce};

const SETTINGS: &str = "ottla.metrics.listener=0.0.0.0:9404\nleader.imbalance.check.interval.seconds=5";

impl Lab {
    /// Makes the name of node `id` lead some nodes to another machine.
    fn mislead(&self, nodes: &[i32], id: i32, to: &Machine) {
        self.set_dns(nodes, &DnsFaults { stale: [(format!("node{id}"), to.ip())].into(), ..DnsFaults::default() });
    }

    fn set_dns(&self, nodes: &[i32], faults: &DnsFaults) {
        nodes.iter().for_each(|id| self.node(*id).set_dns_faults(faults.clone()));
    }

    fn dead_machine(&self) -> Machine {
        let machine = self.world.add_machine("gone");
        machine.power_off();
        machine
    }

    fn bounce(&self, id: i32) {
        self.node(id).kill();
        self.world.run_for(SECOND);
        self.restart(id);
    }

    fn in_sync(&self) -> usize {
        self.topic(2, "t").partitions[0].isr_nodes.len()
    }

    fn active_controller(&self) -> i32 {
        let topic = TopicData::default().with_topic_name(client::protocol::topic_name("__cluster_metadata"));
        let topic = topic.with_partitions(vec![PartitionData::default()]);
        self.call(2, 0, &DescribeQuorumRequest::default().with_topics(vec![topic])).topics[0].partitions[0].leader_id.0
    }

    /// Returns the cause of a node's lasting failure.
    fn cause_of(&self, id: i32, kind: Trouble) -> Option<String> {
        let lasting = self.world.run(self.node(id), SECOND, async { host::troubles::lasting() }).unwrap();
        lasting.into_iter().find(|it| it.kind == kind).map(|it| it.cause)
    }

    fn is_ready(&self, id: i32) -> bool {
        self.is_ok(id, b"GET /ready?reached=true HTTP/1.0\r\n\r\n")
    }

    fn is_ok(&self, id: i32, request: &'static [u8]) -> bool {
        self.http(id, request).starts_with("HTTP/1.0 200")
    }
}

#[test]
fn the_controller_and_a_leader_fail_over_while_dns_is_slow_or_down() {
    for (delay, fails) in [(30 * SECOND, false), (SECOND / 100, true)] {
        let lab = Lab::with_controllers(&[4, 5, 6]);
        lab.create("t", 1, &[1, 2, 3], &[]);
        assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
        lab.set_dns(&[1, 2, 3, 4, 5, 6], &DnsFaults { delay, fails, ..DnsFaults::default() });
        lab.node(lab.active_controller()).kill();
        lab.node(1).kill();
        lab.within(5 * SECOND, "broker 2 leads", || lab.leader(2, "t") == Some(2));
        assert_eq!(lab.write(2, "t", 0, -1), (0, 1));
        lab.within(2 * SECOND, "broker 3 warns of DNS", || lab.cause_of(3, Trouble::Dns).is_some());
    }
}

#[test]
fn a_broker_starts_although_each_lookup_outlasts_its_timeouts() {
    let lab = Lab::start();
    lab.create("t", 1, &[2, 3, 1], &[]);
    lab.set_dns(&[3], &DnsFaults { delay: 5 * SECOND, ..DnsFaults::default() });
    lab.bounce(3);
    assert_eq!(lab.in_sync(), 2);
    lab.within(20 * SECOND, "broker 3 is in sync", || lab.in_sync() == 3);
}

#[test]
fn a_follower_leaves_the_wrong_broker() {
    let lab = Lab::start();
    lab.create("t", 1, &[2, 3, 1], &[]);
    lab.mislead(&[3], 2, lab.node(1));
    lab.bounce(3);
    let blames_dns = || lab.cause_of(3, Trouble::Fetch).is_some_and(|cause| cause.ends_with("DNS may be stale"));
    lab.within(20 * SECOND, "broker 3 blames DNS", blames_dns);
    lab.set_dns(&[3], &DnsFaults::default());
    lab.within(3 * SECOND, "broker 3 is in sync", || lab.in_sync() == 3);
}

#[test]
fn a_follower_does_not_wait_for_its_timeout_at_a_dead_address() {
    let lab = Lab::start();
    lab.create("t", 1, &[2, 3, 1], &[]);
    lab.mislead(&[3], 2, &lab.dead_machine());
    lab.bounce(3);
    lab.world.run_for(5 * SECOND);
    assert_eq!(lab.in_sync(), 2);
    lab.set_dns(&[3], &DnsFaults::default());
    lab.within(8 * SECOND, "broker 3 is in sync", || lab.in_sync() == 3);
}

#[test]
fn a_pool_connects_only_to_the_right_node_of_the_right_cluster() {
    let lab = Lab::start();
    let connects = |cluster: &str, node, (host, port): (&str, u16)| {
        let channel = client::ChannelBuilder { cluster_id: Some(cluster.to_owned()), ..Default::default() };
        let pool = client::Pool::new("test".to_owned(), channel);
        let to = client::Address { node: NodeId(node), host: host.to_owned(), port };
        let connecting = async move { pool.connect(&to, host::clock::monotonic().plus(SECOND)).await.is_ok() };
        lab.world.run(lab.node(2), 2 * SECOND, connecting).unwrap()
    };
    for (id, address) in [(1, ("node1", 9092)), (4, ("node4", 9093))] {
        assert!(connects(CLUSTER_ID, id, address));
        assert!(!connects(CLUSTER_ID, 3, address) && !connects("another", id, address));
    }
}

#[test]
fn a_broker_leaves_the_wrong_controller() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.create("t", 1, &[2, 3, 1], &[]);
    let active = lab.active_controller();
    lab.mislead(&[3], active, lab.node(if active == 4 { 5 } else { 4 }));
    lab.node(3).reset_connections(lab.node(active));
    lab.within(15 * SECOND, "broker 3 is fenced", || lab.in_sync() == 2);
    lab.set_dns(&[3], &DnsFaults::default());
    lab.within(5 * SECOND, "broker 3 is in sync", || lab.in_sync() == 3);
}

#[test]
fn voters_leave_the_wrong_voters() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.node(6).kill();
    for (id, other) in [(4, 5), (5, 4)] {
        lab.mislead(&[id], other, lab.node(id));
        lab.bounce(id);
    }
    lab.world.run_for(5 * SECOND);
    lab.set_dns(&[4, 5], &DnsFaults::default());
    lab.world.run_for(10 * SECOND);
    lab.create("t", 1, &[1, 2, 3], &[]);
}

#[test]
fn the_death_of_the_wrong_broker_does_not_fence_the_right_one() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2], &[]);
    lab.mislead(&[4], 1, lab.node(3));
    lab.node(4).reset_connections(lab.node(1));
    lab.world.run_for(5 * SECOND / 2);
    lab.node(3).kill();
    lab.world.run_for(3 * SECOND);
    assert_eq!(lab.leader(2, "t"), Some(1));
}

/// Returns a cluster in which broker 1 has restarted and is in sync, broker 3 leads, and broker 2 cannot reach broker 1.
fn with_an_unreached_broker() -> Lab {
    let lab = Lab::with(&[4], SETTINGS);
    lab.create("t", 1, &[1, 3, 2], &[]);
    lab.create("pair", 1, &[1, 3], &[]);
    lab.mislead(&[2], 1, &lab.dead_machine());
    lab.bounce(1);
    lab.world.run_for(20 * SECOND);
    assert_eq!((lab.in_sync(), lab.leader(2, "t")), (3, Some(3)));
    assert!(!lab.is_ready(1) && lab.is_ready(2) && lab.is_ready(3));
    assert!(lab.is_ok(1, b"GET /ready HTTP/1.0\r\n\r\n"));
    lab
}

#[test]
fn a_restarted_broker_leads_only_when_its_peers_reach_it_or_nobody_else_can() {
    let lab = with_an_unreached_broker();
    let elected = lab.call(2, 2, &ElectLeadersRequest::default().with_topic_partitions(None));
    let code = elected.replica_election_results[0].partition_result[0].error_code;
    assert_eq!(code, ErrorCode::PreferredLeaderNotAvailable.code());

    lab.node(3).kill();
    lab.within(2 * SECOND, "broker 2 leads", || lab.leader(2, "t") == Some(2));
    assert_eq!(lab.write(2, "t", 0, -1), (0, 0));
    assert_eq!(lab.leader(2, "pair"), Some(1));

    lab.set_dns(&[2], &DnsFaults::default());
    lab.within(15 * SECOND, "broker 1 is ready and leads", || lab.is_ready(1) && lab.leader(1, "t") == Some(1));
    assert_eq!(lab.write(1, "t", 0, -1), (0, 1));
    assert_eq!(lab.cause_of(2, Trouble::Unreached), None);
}

#[test]
fn the_wait_for_a_peer_ends_and_health_goes_on_telling() {
    let lab = with_an_unreached_broker();
    lab.world.run_for(110 * SECOND);
    assert!(lab.is_ready(1) && lab.leader(2, "t") == Some(1));
    assert!(lab.cause_of(2, Trouble::Unreached).is_some());
}

#[test]
fn a_pool_leaves_an_unconfirmed_peer_when_its_name_leads_elsewhere() {
    let lab = Lab::start();
    lab.create("t", 1, &[1], &[]);
    let pool = std::sync::Arc::new(client::Pool::new("test".to_owned(), Default::default()));
    let writes = || {
        let pool = pool.clone();
        let to = client::Address { node: NodeId(1), host: "node1".to_owned(), port: 9092 };
        let request = produce("t", [0], 1, &batch(Default::default()));
        let response = lab.world.run(lab.node(2), 2 * SECOND, async move { pool.call(&to, &request, SECOND).await });
        response.unwrap().unwrap().responses[0].partition_responses[0].error_code == 0
    };
    lab.mislead(&[2], 1, lab.node(3));
    assert!(!writes());
    lab.set_dns(&[2], &DnsFaults::default());
    lab.within(7 * SECOND, "the pool reaches broker 1", writes);
}
