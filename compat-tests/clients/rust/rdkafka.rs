//! rust-rdkafka, librdkafka's Rust binding.

mod contract;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use contract::{Client, Record, TIMEOUT, print_record};
use rdkafka::admin::{
    AdminClient, AdminOptions, AlterConfig, NewPartitions, NewTopic, ResourceSpecifier, TopicReplication,
};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::{Header, Headers, Message, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use tokio::runtime::Runtime;

struct RustRdkafka {
    address: String,
    topic: String,
    runtime: Runtime,
    producers: BTreeMap<(String, bool), FutureProducer>,
    transactional: Option<FutureProducer>,
    consumer: BaseConsumer,
    admin: AdminClient<DefaultClientContext>,
}

fn main() {
    contract::main(|address, topic| RustRdkafka {
        address: address.to_owned(),
        topic: topic.to_owned(),
        runtime: Runtime::new().expect("the runtime should start"),
        producers: BTreeMap::new(),
        transactional: None,
        // A group id is required even without a subscription.
        consumer: config(address, &[("group.id", "assigned"), ("enable.auto.commit", "false"), ("check.crcs", "true")])
            .create()
            .expect("the consumer config should be valid"),
        admin: config(address, &[]).create().expect("the admin client config should be valid"),
    });
}

fn config(address: &str, settings: &[(&str, &str)]) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", address);
    for (key, value) in contract::security() {
        config.set(key, value);
    }
    for (key, value) in settings {
        config.set(*key, *value);
    }
    config
}

fn options() -> AdminOptions {
    AdminOptions::new().operation_timeout(Some(TIMEOUT))
}

impl RustRdkafka {
    fn producer(&mut self, codec: &str, idempotent: bool) -> FutureProducer {
        let make = || {
            let idempotent = idempotent.to_string();
            let settings = [
                ("compression.type", codec),
                ("enable.idempotence", &idempotent),
                ("linger.ms", "50"),
                ("acks", "all"),
            ];
            config(&self.address, &settings).create().expect("config should be valid")
        };
        self.producers.entry((codec.to_owned(), idempotent)).or_insert_with(make).clone()
    }
}

impl Client for RustRdkafka {
    fn send(&mut self, partition: Option<i32>, records: Vec<Record>, codec: &str, idempotent: bool) {
        let producer = self.producer(codec, idempotent);
        let mut sent = Vec::new();
        for it in &records {
            let mut record = FutureRecord::<[u8], [u8]>::to(&self.topic);
            record.partition = partition;
            record.key = it.key.as_deref();
            record.payload = it.value.as_deref();
            record.timestamp = it.timestamp;
            if !it.headers.is_empty() {
                let add_header = |all: OwnedHeaders, (key, value): &(String, Vec<u8>)| {
                    all.insert(Header { key, value: Some(value) })
                };
                record.headers = Some(it.headers.iter().fold(OwnedHeaders::new(), add_header));
            }
            sent.push(producer.send_result(record).map_err(|(error, _)| error).expect("the queue should have room"));
        }
        for it in sent {
            let stored = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, it).await });
            stored
                .expect("the delivery report should arrive in time")
                .expect("the producer should still exist")
                .map_err(|(error, _)| error)
                .expect("the record should be acknowledged");
        }
    }

    fn transact(&mut self, partition: i32, records: Vec<Record>, commit: bool) {
        let make = || {
            let producer: FutureProducer =
                config(&self.address, &[("transactional.id", &self.topic)]).create().expect("config should be valid");
            producer.init_transactions(TIMEOUT).expect("transactions should be initialized");
            producer
        };
        let producer = self.transactional.get_or_insert_with(make);
        producer.begin_transaction().expect("the transaction should begin");
        for it in &records {
            let mut record = FutureRecord::<[u8], [u8]>::to(&self.topic).partition(partition);
            (record.key, record.payload) = (it.key.as_deref(), it.value.as_deref());
            let sent = producer.send_result(record).map_err(|(error, _)| error).expect("the queue should have room");
            let stored = self.runtime.block_on(sent).expect("the producer should still exist");
            stored.map_err(|(error, _)| error).expect("the record should be acknowledged");
        }
        let ended = if commit { producer.commit_transaction(TIMEOUT) } else { producer.abort_transaction(TIMEOUT) };
        ended.expect("the transaction should commit or abort");
    }

    fn read(&mut self, partition: i32, offset: i64, count: usize) -> Vec<Record> {
        let mut offsets = TopicPartitionList::new();
        offsets
            .add_partition_offset(&self.topic, partition, Offset::Offset(offset))
            .expect("the offset should be valid");
        self.consumer.assign(&offsets).expect("the partition should be assigned");
        let mut seen = Vec::new();
        let deadline = Instant::now() + TIMEOUT;
        while seen.len() < count {
            assert!(Instant::now() < deadline, "read only {} of {count} records in {TIMEOUT:?}", seen.len());
            // Errors are ignored: the broker may be restarting, and the client retries by itself.
            let Some(Ok(it)) = self.consumer.poll(Duration::from_secs(1)) else { continue };
            let headers = it.headers().into_iter().flat_map(Headers::iter);
            seen.push(Record {
                key: it.key().map(<[u8]>::to_vec),
                value: it.payload().map(<[u8]>::to_vec),
                headers: headers
                    .map(|it| (it.key.to_owned(), it.value.expect("the header should have a value").to_vec()))
                    .collect(),
                timestamp: it.timestamp().to_millis(),
                offset: it.offset(),
            });
        }
        seen
    }

    fn ends(&mut self, partition: i32) -> (i64, i64) {
        self.consumer.fetch_watermarks(&self.topic, partition, TIMEOUT).expect("the watermarks should be returned")
    }

    fn offset_at(&mut self, partition: i32, time: i64) -> Option<i64> {
        let mut times = TopicPartitionList::new();
        times.add_partition_offset(&self.topic, partition, Offset::Offset(time)).expect("the time should be valid");
        let found = self.consumer.offsets_for_times(times, TIMEOUT).expect("the lookup by timestamp should succeed");
        match found.find_partition(&self.topic, partition).expect("the result should have the partition").offset() {
            Offset::Offset(offset) => Some(offset),
            _ => None,
        }
    }

    fn create(&mut self, topic: &str, partitions: i32, (key, value): (&str, &str)) {
        let wanted = NewTopic::new(topic, partitions, TopicReplication::Fixed(1)).set(key, value);
        let made = self.runtime.block_on(self.admin.create_topics([&wanted], &options()));
        made.expect("broker should respond")[0].as_ref().expect("the topic should be created");
    }

    fn partitions(&mut self, topic: &str) -> Option<usize> {
        let metadata = self.consumer.fetch_metadata(None, TIMEOUT).expect("the Metadata request should succeed");
        metadata.topics().iter().find(|it| it.name() == topic).map(|it| it.partitions().len())
    }

    fn config(&mut self, topic: &str, key: &str) -> String {
        let resource = ResourceSpecifier::Topic(topic);
        let found =
            self.runtime.block_on(self.admin.describe_configs([&resource], &options())).expect("broker should respond");
        let found = found[0].as_ref().expect("DescribeConfigs should succeed").get(key).expect("the key should exist");
        found.value.clone().expect("the config should have a value")
    }

    fn alter(&mut self, topic: &str, key: &str, value: &str) {
        let change = AlterConfig::new(ResourceSpecifier::Topic(topic)).set(key, value);
        let done = self.runtime.block_on(self.admin.alter_configs([&change], &options()));
        done.expect("broker should respond")[0].as_ref().expect("the config should be altered");
    }

    fn grow(&mut self, topic: &str, partitions: usize) {
        let wanted = NewPartitions::new(topic, partitions);
        let done = self.runtime.block_on(self.admin.create_partitions([&wanted], &options()));
        done.expect("broker should respond")[0].as_ref().expect("the partitions should be added");
    }

    fn drop_topic(&mut self, topic: &str) {
        let done = self.runtime.block_on(self.admin.delete_topics(&[topic], &options()));
        done.expect("broker should respond")[0].as_ref().expect("the topic should be deleted");
    }

    fn group(&mut self, protocol: &str, leave: Arc<AtomicBool>) {
        let mut settings = vec![
            ("group.id", self.topic.as_str()),
            ("group.protocol", protocol),
            ("enable.auto.commit", "false"),
            ("auto.offset.reset", "earliest"),
        ];
        if protocol == "classic" {
            settings.push(("heartbeat.interval.ms", "300"));
        }
        let member: BaseConsumer = config(&self.address, &settings).create().expect("config should be valid");
        member.subscribe(&[&self.topic]).expect("the subscription should succeed");
        while !leave.load(Ordering::Relaxed) {
            let Some(Ok(it)) = member.poll(Duration::from_millis(200)) else { continue };
            print_record(it.partition(), it.offset(), it.payload().unwrap_or_default());
            // Ignore errors: if the commit fails during a rebalance, the partition's new owner reads the record again.
            let _ = member.commit_message(&it, CommitMode::Sync);
        }
    }
}
