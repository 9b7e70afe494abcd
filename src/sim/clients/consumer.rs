//! A consumer of one partition at one isolation level.

use client::consumer::{ConsumedRecord, Fetched};
use client::protocol::topic_name;
use history::Written;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::protocol::Request;
use model::TopicPartition;
use model::batch::Batches;

use super::session::{To, is_retriable};
use super::{Client, Phase};
use crate::dice::Draw;
use crate::plan::TOPIC;

/// Reads into one of the history's views until the run ends.
pub async fn run(mut client: Client, view: usize, delay_ms: u64) {
    client.with_status(|status| status.is_endless = true);
    host::task::sleep(std::time::Duration::from_millis(delay_ms)).await;
    let (partition, is_committed) = {
        let view = &client.all.history.lock().views[view];
        (view.partition, view.is_committed)
    };
    client.session.timeout_ms += 2_000;
    let (to, max_bytes, mut position) = (To::Leader(partition), client.dice.pick(&[300, 1 << 20]), 0);
    loop {
        let route = client.route(&to).await;
        let wanted = FetchPartition::default()
            .with_partition(partition)
            .with_fetch_offset(position)
            .with_current_leader_epoch(route.epoch)
            .with_partition_max_bytes(max_bytes);
        let request = FetchRequest::default()
            .with_max_wait_ms(2_000)
            .with_min_bytes(1)
            .with_isolation_level(i8::from(is_committed))
            .with_topics(vec![FetchTopic::default().with_topic(topic_name(TOPIC)).with_partitions(vec![wanted])]);
        let response = client.ask(route.node, 12, &request).await;
        let data = response.and_then(|mut response| response.responses.pop()?.partitions.pop());
        let code = data.as_ref().map(|data| data.error_code);
        let Some(data) = data.filter(|data| data.error_code == 0) else {
            if let Some(code) = code.filter(|code| !is_retriable(*code)) {
                return client.unexpected(&format!("Fetch of {TOPIC}-{partition} at {position} from {route:?}"), code);
            }
            client.back_off(&to, FetchRequest::KEY, route.node, code).await;
            continue;
        };
        client.succeeded();
        client.got_on();
        let records = data.records.unwrap_or_default();
        let Some(end) = Batches::new(&records).map_while(Result::ok).last().map(|batch| batch.next_offset().0) else {
            // A deposed leader may not know that it is one. Real clients find out when their metadata expires.
            client.forget_route(&to);
            continue;
        };
        if client.all.commits.lock().named(TOPIC, partition).is_none_or(|committed| committed.end() < end) {
            client.violate("a record is read before its commit", format!("{TOPIC}-{partition} up to {end}"));
        }
        let aborted = data.aborted_transactions.unwrap_or_default();
        let fetched =
            Fetched { partition: TopicPartition::new(TOPIC, partition), range: position..end, records, aborted };
        keep(&client, view, fetched);
        position = end;
        client.all.positions.lock()[view] = position;
        if client.phase() == Phase::Storm && max_bytes > 300 {
            client.pause(300).await;
        }
    }
}

fn keep(client: &Client, view: usize, fetched: Fetched) {
    let mut keep = |it: ConsumedRecord<'_>| match Written::read(it.record.value.unwrap_or_default()) {
        Ok(written) => client.all.history.lock().views[view].records.push((it.offset, written)),
        Err(error) => client.violate("a damaged record is read", format!("at {}: {error}", it.offset)),
    };
    if let Err(error) = fetched.visit(&mut keep) {
        client.violate("a damaged record is read", error.to_string());
    }
}
