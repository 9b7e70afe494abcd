//! A producer with acks=1 and without an id. Its retries may be stored twice, or out of order.

use history::Written;

use super::producer::{MAX_IN_FLIGHT, Producer};
use super::{Client, Phase};
use crate::dice::Draw;
use crate::invariants::commits::Commits;
use crate::journal::{Journal, Seconds};
use crate::plan::{Crashes, TOPIC};

/// A batch that a leader has acknowledged on its own.
pub struct Ack {
    pub at_ms: u64,
    pub node: i32,
    pub partition: i32,
    pub offset: i64,
    pub crc: u32,
}

/// Writes until the run ends. Where its records are judged, it writes often enough to meet each change of a leader.
pub async fn run(mut client: Client, index: usize) {
    let longest_pause_ms = match client.all.shape.crashes {
        Crashes::Never if client.all.shape.has_only_planned_changes => 200,
        Crashes::Never => 600,
        _ => 3_000,
    };
    let (mut producer, mut transaction) = (Producer::without_id(), 0);
    while client.phase() < Phase::Ending {
        let (partition, count) = (client.any_partition(), client.dice.within(1..=MAX_IN_FLIGHT));
        let written = (0..count).map(|record| Written { producer: index, transaction, record });
        let batches = written.map(|record| producer.batch(&mut client.dice, partition, &[record])).collect();
        if let Err(code) = producer.deliver(&mut client, partition, batches).await {
            return client.unexpected("Produce", code);
        }
        transaction += 1;
        client.got_on();
        client.pause(longest_pause_ms).await;
    }
}

/// Checks that each batch is committed where it was acknowledged.
pub fn check(acks: &[Ack], commits: &Commits, journal: &Journal) {
    let is_lost =
        |ack: &&Ack| commits.named(TOPIC, ack.partition).and_then(|it| it.crc_at(ack.offset)) != Some(ack.crc);
    let lost: Vec<_> = acks.iter().filter(is_lost).collect();
    if let Some(Ack { at_ms, node, partition, offset, .. }) = lost.first() {
        let first = format!("offset {offset} of {TOPIC}-{partition}, from node {node} at {} s", Seconds(*at_ms));
        let evidence = format!("{} of {} batches, first {first}", lost.len(), acks.len());
        journal.violate("a record with acks=1 is lost without a crash", evidence);
    }
}
