//! What one replicated batch costs its leader, in the counts that repeat exactly (docs/internals/costs.md).

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse};

use crate::lab::{Lab, Pending, SECOND, batch, produce};

const PARTITIONS: i32 = 100;
const PARTITION_READS: &str = "kafka_server_brokertopicmetrics_totalfetchrequests_total{topic=\"t\"}";
const FOLLOWER_FETCHES: &str = "kafka_network_requestmetrics_requests_total{request=\"FetchFollower\"}";

/// A consumer with a fetch session for all partitions of `t` on broker 1.
struct Consumer {
    topic: uuid::Uuid,
    session_id: i32,
    epoch: i32,
}

impl Consumer {
    fn start(lab: &Lab) -> Self {
        let mut consumer = Self { topic: lab.topic(1, "t").topic_id, session_id: 0, epoch: 0 };
        let all = Vec::from_iter((0..PARTITIONS).map(|partition| (partition, 0)));
        consumer.session_id = lab.call(1, 13, &consumer.request(&all, 0)).session_id;
        assert_ne!(consumer.session_id, 0);
        assert_eq!(lab.call(1, 13, &consumer.request(&[], 0)).responses, []);
        consumer
    }

    /// Returns the next request, with the partitions whose offsets have changed.
    fn request(&mut self, offsets: &[(i32, i64)], max_wait_ms: i32) -> FetchRequest {
        let partition = |(index, offset): &(i32, i64)| {
            FetchPartition::default()
                .with_partition(*index)
                .with_fetch_offset(*offset)
                .with_partition_max_bytes(1 << 20)
        };
        let partitions = offsets.iter().map(partition).collect();
        let topic = FetchTopic::default().with_topic_id(self.topic).with_partitions(partitions);
        let request = FetchRequest::default().with_session_id(self.session_id).with_session_epoch(self.epoch);
        self.epoch += 1;
        request.with_min_bytes(1).with_max_wait_ms(max_wait_ms).with_topics(vec![topic])
    }

    /// Sends a fetch that would wait for a minute.
    fn park(&mut self, lab: &Lab, offsets: &[(i32, i64)]) -> Pending<FetchResponse> {
        lab.send(1, 13, &self.request(offsets, 60_000))
    }
}

fn start() -> Lab {
    let lab = Lab::with(&[4], "ottla.metrics.listener=0.0.0.0:9404");
    lab.create("t", PARTITIONS, &[1, 2, 3], &[]);
    lab.world.run_for(3 * SECOND);
    lab
}

fn count(lab: &Lab, series: &str) -> i64 {
    let page = lab.http(1, b"GET /metrics HTTP/1.0\r\n\r\n");
    let value = page.lines().find_map(|line| line.strip_prefix(series));
    value.unwrap_or_else(|| panic!("no {series} in {page}")).trim().parse().unwrap()
}

/// Writes a batch with acks=all, and checks that the consumer gets it, and nothing else, at once.
fn pass_batch(lab: &Lab, partition: i32, fetch: &Pending<FetchResponse>) {
    let written = lab.send(1, 9, &produce("t", [partition], -1, &batch(Default::default())));
    lab.world.run_until(SECOND / 10, || written.lock().is_some() && fetch.lock().is_some());
    assert_eq!(written.lock().take().unwrap().responses[0].partition_responses[0].error_code, 0);
    let response = fetch.lock().take().expect("the batch should have woken the fetch");
    let [fetched] = &response.responses[0].partitions[..] else { panic!("{response:?}") };
    assert_eq!((fetched.partition_index, fetched.high_watermark), (partition, 1));
    assert!(fetched.records.as_ref().is_some_and(|records| !records.is_empty()));
}

#[test]
fn a_batch_costs_one_fetch_of_each_reader_and_no_read_of_idle_partitions() {
    const BATCHES: i32 = 40;
    let lab = start();
    let mut consumer = Consumer::start(&lab);
    let reads = count(&lab, PARTITION_READS);
    let fetches = count(&lab, FOLLOWER_FETCHES);
    let started = lab.world.elapsed();
    let mut advanced = Vec::new();
    for partition in 1..=BATCHES {
        pass_batch(&lab, partition, &consumer.park(&lab, &advanced));
        advanced = vec![(partition, 1)];
    }
    // Between two rests, a consumer's idle partitions are read twice.
    let rests = (lab.world.elapsed() - started).as_millis() as i64 / 200 + 1;
    let reads = count(&lab, PARTITION_READS) - reads - 2 * rests * i64::from(PARTITIONS);
    let fetches = count(&lab, FOLLOWER_FETCHES) - fetches;
    // A few fetches end because their time is up.
    assert!(fetches <= 2 * i64::from(BATCHES) + 16, "{fetches} fetches of two followers");
    assert!(reads <= 18 * i64::from(BATCHES), "{reads} reads of a partition");
}

#[test]
fn a_consumer_that_has_waited_for_long_gets_a_batch_at_once() {
    let lab = start();
    let fetch = Consumer::start(&lab).park(&lab, &[]);
    lab.world.run_for(10 * SECOND);
    pass_batch(&lab, 7, &fetch);
}
