//! Takes topics from `stopping` to `stopped`. Each leader appends a stop record, and the steward then has the topics
//! opened for writes. After a crash, the next leader appends another stop record.

use std::collections::BTreeMap;

use host::task::sleep;
use mirroring::{Change, State, Tag, skipped_to};
use model::Offset;
use replicas::LeaderAppendError;
use storage::log::{AppendError, Log};

use crate::copier::Led;
use crate::{Mirror, RETRY_PAUSE, Result};

pub async fn run(mirror: Mirror) {
    loop {
        let published = mirror.all.metadata.published();
        if Tag::all_of(&published.image, &mirror.name).iter().all(|(_, tag)| tag.state != State::Stopping) {
            mirror.all.until_newer(&published).await;
            continue;
        }
        for led in mirror.led(&published.image, State::Stopping) {
            append_stop_record(&mirror, &led, skipped_to(&published.image, &led.partition.id)).await;
        }
        if mirror.all.is_steward()
            && let Err(error) = open(&mirror).await
        {
            tracing::debug!(mirror = mirror.name, %error, "the mirror's topics cannot be opened yet");
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Appends a stop record, but only once in each leader epoch. After the first one, the topic may be opened at any time,
/// and a second one would make the replicas forget the new producers.
async fn append_stop_record(mirror: &Mirror, Led { partition, epoch, .. }: &Led<'_>, skipped_to: Offset) {
    let (key, _stopping) = (partition.key(), mirror.notes.stopping.lock().await);
    if mirror.notes.with(key, |note| note.stop_record.is_some_and(|(stopped_in, _)| stopped_in == *epoch)) {
        return;
    }
    let Some(_turn) = partition.write_turn().await else { return };
    let copied_end = copied_end(&partition.log()).max(skipped_to);
    let stopped = partition.stop_copy(*epoch, skipped_to, host::clock::now());
    let aborted_from = aborted_from(&partition.log(), copied_end);
    match stopped {
        Ok((append, aborted)) => mirror.notes.with(key, |note| {
            let stopped_end = append.appended.last_offset.plus(1);
            debug_assert!(copied_end <= stopped_end, "the stop record should follow all that was copied");
            note.stop_record = Some((*epoch, stopped_end));
            note.progress.copied_end.get_or_insert(copied_end.0);
            if append.acknowledged.is_some_and(|outcome| outcome.is_err()) {
                tracing::warn!(partition = %partition.id, "the mirror's stop waits for min.insync.replicas");
            }
            note.progress.aborted_transactions += aborted;
            note.progress.aborted_from = aborted_from.map(|offset| offset.0);
        }),
        Err(LeaderAppendError::Log(AppendError::Storage(error))) => {
            mirror.all.partitions.storage_failed(&partition.id, &error);
            mirror.notes.hinder(key, &format!("its log cannot be written: {error}"));
        }
        Err(_) => mirror.notes.hinder(key, "its leader is changing, or repairing its log"),
    }
}

/// Returns the first offset of the transactions whose abort markers follow the copied records. This includes markers
/// that an earlier leader wrote.
fn aborted_from(log: &Log, copied_end: Offset) -> Option<Offset> {
    match log.aborted_txns(copied_end, log.end_offset()) {
        Ok(all) => all.iter().filter(|it| it.last_offset >= copied_end).map(|it| it.first_offset).min(),
        // The aborted transactions cannot be read, so assume that they begin at the log start.
        Err(_) => Some(log.start_offset()),
    }
}

/// Returns the end of the copied records: the log end offset without the markers and stop records of earlier leaders.
/// Each such leader wrote them in a leader epoch of its own.
fn copied_end(log: &Log) -> Offset {
    let start_of_stop = |end: &Offset| {
        let last = log.read(end.plus(-1), 0, *end, true).ok()?.boundaries(*end).ok()?.pop()?;
        (last.is_control && last.transaction_of.is_none()).then_some(())?;
        log.leader_epochs().entries().map(|(_, start)| start).filter(|start| start < end).max()
    };
    std::iter::successors(Some(log.end_offset()), start_of_stop).last().unwrap_or(Offset(0))
}

async fn open(mirror: &Mirror) -> Result<()> {
    let mut topics = Vec::new();
    let mut ends = BTreeMap::new();
    let mut aborted = BTreeMap::new();
    for topic in mirror.status().await.topics {
        let stopped = Vec::from_iter(topic.partitions.iter().flatten().filter(|it| it.has_stop_record));
        if topic.state != State::Stopping || stopped.len() < topic.partitions.len() {
            continue;
        }
        ends.insert(topic.name.clone(), stopped.iter().map(|it| it.progress.copied_end.unwrap_or(it.end)).collect());
        let firsts = (0..).zip(&stopped).filter_map(|(index, it)| Some((index, it.progress.aborted_from?)));
        aborted.insert(topic.name.clone(), firsts.collect());
        topics.push((topic.name, stopped.iter().map(|it| it.leader_epoch).collect()));
    }
    if !topics.is_empty() {
        let configs = mirror.configs_at_opening();
        let change = Change::Open { mirror: mirror.name.clone(), topics, ends, aborted, configs };
        for (topic, problem) in mirror.all.change(change).await? {
            tracing::warn!(mirror = mirror.name, topic, problem, "a topic was opened without its source's durability");
        }
    }
    Ok(())
}
