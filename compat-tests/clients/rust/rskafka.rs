//! rskafka, a client that works on individual partitions. It has no partitioner and no consumer groups.

mod contract;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use contract::{Client, Record, TIMEOUT};
use rskafka::BackoffConfig;
use rskafka::client::partition::{Compression, OffsetAt, PartitionClient, UnknownTopicHandling};
use rskafka::client::{ClientBuilder, Credentials, SaslConfig};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::runtime::Runtime;

struct Rskafka {
    topic: String,
    runtime: Runtime,
    client: rskafka::client::Client,
    partitions: BTreeMap<i32, Arc<PartitionClient>>,
}

fn main() {
    contract::main(|address, topic| {
        let runtime = Runtime::new().expect("the runtime should start");
        let backoff =
            BackoffConfig { max_backoff: Duration::from_secs(1), deadline: Some(TIMEOUT), ..Default::default() };
        let client = secure(ClientBuilder::new(vec![address.to_owned()])).backoff_config(backoff).build();
        let client = runtime.block_on(client).expect("the client should connect");
        Rskafka { topic: topic.to_owned(), runtime, client, partitions: BTreeMap::new() }
    });
}

/// Adds TLS with a SASL login or a client certificate, if the scenario uses TLS.
fn secure(builder: ClientBuilder) -> ClientBuilder {
    let settings = BTreeMap::from_iter(contract::security());
    if settings.is_empty() {
        return builder;
    }
    let certificate = |key: &str| CertificateDer::from_pem_file(&settings[key]).expect("the certificate should load");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate("ssl.ca.location")).expect("the CA certificate should be valid");
    let tls = rustls::ClientConfig::builder().with_root_certificates(roots);
    if let Some(user) = settings.get("sasl.username") {
        let login = SaslConfig::ScramSha512(Credentials::new(user.clone(), settings["sasl.password"].clone()));
        return builder.tls_config(Arc::new(tls.with_no_client_auth())).sasl_config(login);
    }
    let key = PrivateKeyDer::from_pem_file(&settings["ssl.key.location"]).expect("the private key should load");
    let tls = tls
        .with_client_auth_cert(vec![certificate("ssl.certificate.location")], key)
        .expect("the key should match the certificate");
    builder.tls_config(Arc::new(tls))
}

impl Rskafka {
    fn partition(&mut self, partition: i32) -> Arc<PartitionClient> {
        let make = || {
            let client = self.client.partition_client(self.topic.clone(), partition, UnknownTopicHandling::Retry);
            Arc::new(self.runtime.block_on(client).expect("the partition client should connect"))
        };
        Arc::clone(self.partitions.entry(partition).or_insert_with(make))
    }
}

impl Client for Rskafka {
    fn send(&mut self, partition: Option<i32>, records: Vec<Record>, codec: &str, _: bool) {
        let compression = match codec {
            "gzip" => Compression::Gzip,
            "snappy" => Compression::Snappy,
            "lz4" => Compression::Lz4,
            "zstd" => Compression::Zstd,
            _ => Compression::NoCompression,
        };
        let client = self.partition(partition.expect("the scenario should name a partition"));
        let record = |it: Record| rskafka::record::Record {
            key: it.key,
            value: it.value,
            headers: it.headers.into_iter().collect(),
            timestamp: it.timestamp.map_or_else(Utc::now, stamp),
        };
        let records: Vec<_> = records.into_iter().map(record).collect();
        // rskafka sends one batch per `produce` call, so split the records to stay under `message.max.bytes`.
        let mut batch = Vec::new();
        let mut size = 0;
        for record in records {
            if size + record.approximate_size() > 900_000 && !batch.is_empty() {
                let full = std::mem::take(&mut batch);
                self.runtime.block_on(client.produce(full, compression)).expect("the batch should be acknowledged");
                size = 0;
            }
            size += record.approximate_size();
            batch.push(record);
        }
        self.runtime.block_on(client.produce(batch, compression)).expect("the batch should be acknowledged");
    }

    fn read(&mut self, partition: i32, mut offset: i64, count: usize) -> Vec<Record> {
        let client = self.partition(partition);
        let mut seen = Vec::new();
        // This goes on after the last record, as rskafka's `StreamConsumer` does.
        let deadline = Instant::now() + TIMEOUT;
        while seen.len() < count {
            assert!(Instant::now() < deadline, "read only {} of {count} records; stuck at {offset}", seen.len());
            let fetch =
                async { tokio::time::timeout(TIMEOUT, client.fetch_records(offset, 1..10_000_000, 1000)).await };
            for it in self.runtime.block_on(fetch).expect("Fetch should return").expect("Fetch should succeed").0 {
                offset = it.offset + 1;
                seen.push(Record {
                    key: it.record.key,
                    value: it.record.value,
                    headers: it.record.headers.into_iter().collect(),
                    timestamp: Some(it.record.timestamp.timestamp_millis()),
                    offset: it.offset,
                });
            }
        }
        seen.truncate(count);
        seen
    }

    fn ends(&mut self, partition: i32) -> (i64, i64) {
        let client = self.partition(partition);
        let at = |at| self.runtime.block_on(client.get_offset(at)).expect("ListOffsets should succeed");
        (at(OffsetAt::Earliest), at(OffsetAt::Latest))
    }

    fn offset_at(&mut self, partition: i32, time: i64) -> Option<i64> {
        let client = self.partition(partition);
        let found = self
            .runtime
            .block_on(client.get_offset(OffsetAt::Timestamp(stamp(time))))
            .expect("ListOffsets should succeed");
        (found >= 0).then_some(found)
    }
}

fn stamp(ms: i64) -> DateTime<Utc> {
    DateTime::from_timestamp_millis(ms).expect("the timestamp should be in range")
}
