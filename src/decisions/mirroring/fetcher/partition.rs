//! The states of one mirrored partition, and all transitions between them.
//!
//! ```text
//!  Resting   --lookup-------------> Probing
//!  Probing   --accepted-----------> Comparing
//!  Comparing --fits---------------> Copying, or first Unmarking if the copy had diverged
//!  Copying   --records------------> (Preparing) --> Appending --> Copying
//!  Copying   --records, and the comparison was put off--> Probing
//!
//!  Probing, Comparing, Copying --refused--> Locating
//!  Locating  --source has deleted the next records--> Probing, at the source's log start
//!  Locating  --source lacks the last epoch----------> Seeking --> Bridging --> Probing, without that epoch
//!  Locating, Comparing --source may be cut off------> CheckingSplit --> Resting
//!
//!  any state --error, failure, lost connection--> Resting
//! ```
//!
//! A copy has *diverged* if its source has lost some of its records, or has others at their offsets. It may then hold
//! the only records that are left, and the evidence does not last. Once the source's log start offset has passed the
//! end of the copy, the copy looks as if it had merely fallen behind, and a skip would empty it. So the controller
//! stores a mark, which outlasts restarts and changes of the leader. Only equal records remove the mark:
//!
//! | the last records are | a healthy copy | a copy that has diverged |
//! |---|---|---|
//! | equal | goes on | goes on |
//! | different | fails | stays failed |
//! | not comparable: compacted or expired | goes on | stays failed |
//! | not sent: the source answers with an error, or with nothing | waits | stays failed |

use std::mem::discriminant;
use std::ops::Range;

use model::batch::{Batch, Batches};
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};

use super::schedule::{Lane, Need};
use super::{Copies, Effect, Fetched, Found, Key, Leaders, Obstacle, Position, Prerequisite, Reply, SessionChange};
use crate::{Fit, Misfit, Tail, has_gaps};

/// How long a partition rests after it has failed.
const FAILURE_PAUSE_MS: i64 = 10_000;
/// How long a partition rests after its fetched records were discarded because a disk in this cluster is full.
const ROOM_PAUSE_MS: i64 = 5_000;
/// The comparison of an idle, compacted partition is put off if the source has sent nothing for this long.
const MAX_IDLE_SILENCE_MS: i64 = 10_000;
/// A comparison that holds up new records for longer than this is shown as the partition's problem.
const MAX_UNREPORTED_MS: i64 = 2_000;
/// How long a broker of the source may lead in an outdated epoch before we assume that the source was restored to an
/// older state. The broker may instead be cut off from its cluster. But by default its controller then fences it after
/// nine seconds, and from then on we can detect that it is cut off.
const MAX_OUTDATED_MS: i64 = 10_000;

const COMPARING: &str = "it waits until its last records are compared with the source's, which --throttle and the \
                         source's quota slow down";
const IN_TIER: &str = "it waits for its last records from this cluster's remote storage, to compare them with the \
                       source's";
const SILENT: &str = "it waits for the source to send the last copied records, to compare them; the source's disk or \
                      remote storage may be slow";
const DEPOSED: &str = "the source names a leader that was replaced";
const UNANSWERED: &str = "the source sends no record where the copy ends";

#[derive(Debug)]
enum State {
    /// Not fetched until the source's leaders were looked up after this time. That lookup notices a recreated topic,
    /// even if the source's fetches identify topics only by name.
    Resting { until: Timestamp },
    /// Fetched, only to learn whether the source accepts the position.
    Probing,
    /// The copy's last records are being compared with the source's.
    Comparing(Check),
    /// The copy fits its source again, and the controller is removing its mark.
    Unmarking,
    /// Fetched and appended to. `start` is the source's log start offset, while the copy's high watermark is below it.
    Copying { start: Option<Offset> },
    /// The controller is storing a prerequisite of these records.
    Preparing(Fetched),
    /// These records are being appended.
    Appending(Fetched),
    /// The source has refused the position, and is being asked for its log start offset.
    Locating(Refusal),
    /// The source lacks the copy's last epoch, and is being asked for its first batch from this offset on.
    Seeking { offset: Offset, lane: Lane },
    /// Compaction explains the missing epoch. The controller is storing that the copy may have missed deletes.
    Bridging,
    /// The source's log seems shorter than the copy, which proves nothing if its broker is cut off from its cluster.
    /// `deposed_at` is when that broker was seen to lead in an outdated epoch, if it was.
    CheckingSplit { deposed_at: Option<Timestamp> },
}

#[derive(Debug)]
enum Refusal {
    OutOfRange,
    /// The source knows no epoch between this one and the copy's last.
    EpochAfter(LeaderEpoch),
}

/// A comparison of the copy's last records.
#[derive(Debug)]
struct Check {
    stage: Stage,
    /// The offsets that both logs have, as far as they are compared.
    offsets: Range<Offset>,
    lane: Lane,
    /// True while the partition has no new records. It stays in the fetch session, so that we notice when it gets some.
    is_idle: bool,
    /// True if the source's high watermark had reached the end of the copy when the comparison began.
    is_committed: bool,
    began_at: Timestamp,
    is_reported: bool,
}

#[derive(Debug)]
enum Stage {
    Disk,
    Tier { failures: usize },
    Source { tail: Tail, silence: Option<Silence> },
}

/// A series of empty responses, although the source's high watermark is above the offset that we ask for.
#[derive(Clone, Copy, Debug)]
struct Silence {
    first_at: Timestamp,
    last_at: Timestamp,
}

pub(super) enum Event<'a> {
    Assigned {
        leaders: Leaders,
        asked_at: Timestamp,
    },
    Disconnected(Option<&'a str>),
    Fetched(Fetched),
    /// A fetch has ended, which may not have listed this partition.
    Tick,
    Reply(Reply),
    Found(Found),
    Read(Fetched),
    ReadFailed(&'a str),
    /// The source's quota will never let this lane's read through.
    Withheld(Lane),
}

/// The inputs and outputs of one transition.
pub(super) struct Context<'a> {
    pub key: Key,
    pub copies: &'a dyn Copies,
    pub now: Timestamp,
    pub effects: Vec<Effect>,
    pub change: Option<SessionChange>,
}

#[derive(Debug)]
pub(super) struct Partition {
    state: State,
    /// Identifies the current [`Partition::step`].
    pub turn: u64,
    /// True if the copy had diverged when it was last probed.
    pub is_retry: bool,
    leaders: Leaders,
    position: Position,
    /// Since when the source's broker has led the partition in an older leader epoch than the copy has, without any
    /// sign that this broker is cut off from its cluster.
    outdated_since: Option<Timestamp>,
    /// True if the last records must still be compared before anything is appended. See [`Partition::on_silence`].
    is_comparison_put_off: bool,
}

impl Partition {
    pub fn new(leaders: Leaders) -> Self {
        let position = Position { log_end: Offset::NONE, from: Offset::NONE, last_epoch: None };
        let state = State::Resting { until: Timestamp(i64::MIN) };
        Self { state, turn: 0, is_retry: false, leaders, position, outdated_since: None, is_comparison_put_off: false }
    }

    pub fn on(&mut self, event: Event<'_>, cx: &mut Context<'_>) {
        let state = std::mem::replace(&mut self.state, State::Probing);
        self.state = match (state, event) {
            (state, Event::Assigned { leaders, asked_at }) => self.on_assigned(state, leaders, asked_at, cx),
            (state @ State::Resting { .. }, _) => state,
            (_, Event::Disconnected(None)) => self.probe(cx.position(), cx),
            (_, Event::Disconnected(Some(problem)) | Event::ReadFailed(problem)) => cx.hinder(problem),

            (State::Probing, Event::Fetched(fetched)) => self.on_probed(fetched, cx),

            (State::Comparing(check), Event::Fetched(fetched)) if check.is_idle => self.on_watched(check, &fetched, cx),
            (State::Comparing(check), Event::Found(found)) => self.on_found(check, found, cx),
            (State::Comparing(check), Event::Read(fetched)) => self.on_read(check, &fetched, cx),
            (State::Comparing(check), Event::Withheld(lane)) if check.reads_in(lane) => self.conclude(check, None, cx),

            (State::Unmarking, Event::Reply(Reply::Unmarked)) => match cx.copies.diverged_mark(cx.key) {
                Some(_) => cx.fail(Misfit::Diverged),
                None => self.resume(cx),
            },

            (State::Copying { .. }, Event::Fetched(fetched)) => match self.on_refusal(&fetched, cx) {
                Some(state) => state,
                None if self.is_comparison_put_off && !fetched.records.is_empty() => self.probe(cx.position(), cx),
                None => self.copy(fetched, cx),
            },
            (State::Copying { start: Some(start) }, Event::Tick) => State::Copying { start: cx.follow_start(start) },
            (State::Preparing(fetched), Event::Reply(Reply::Stored(Ok(())))) => self.copy(fetched, cx),
            (State::Appending(fetched), Event::Reply(Reply::Appended(Ok(())))) => {
                self.position = cx.position();
                cx.change = Some(SessionChange::Advance(self.position));
                cx.copied(&fetched)
            }
            (State::Appending(fetched), Event::Reply(Reply::NoRoom(broker))) => {
                // Delete what the source has deleted, which may free some space.
                cx.follow_start(fetched.start);
                let problem = format!("it waits for space on the disk of broker {broker} here");
                cx.rest_for(ROOM_PAUSE_MS, Obstacle::Passing(problem))
            }

            (State::Locating(Refusal::OutOfRange), Event::Reply(Reply::Start(Ok(start)))) => self.realign(start, cx),
            (State::Locating(Refusal::EpochAfter(known)), Event::Reply(Reply::Start(Ok(start)))) => {
                let offset = cx.copies.end_of_epoch(cx.key, known).max(start);
                State::Seeking { offset, lane: cx.lane_for_new_records() }
            }
            (State::Seeking { .. }, Event::Read(fetched)) => self.on_sought(&fetched, cx),
            (State::Seeking { lane, .. }, Event::Withheld(withheld)) if lane == withheld => {
                cx.hinder("it waits for the source's quota")
            }
            (State::Bridging, Event::Reply(Reply::Stored(Ok(())))) => {
                self.probe(Position { last_epoch: None, ..self.position }, cx)
            }
            (State::CheckingSplit { deposed_at }, Event::Reply(Reply::Split(sign))) => {
                self.on_split_checked(deposed_at, sign, cx)
            }

            (_, Event::Reply(Reply::Start(Err(code)))) => cx.rest(Obstacle::of_code(code)),
            (_, Event::Reply(Reply::Stored(Err(obstacle)) | Reply::Appended(Err(obstacle)))) => cx.rest(obstacle),
            (state, _) => state,
        };
    }

    fn on_assigned(&mut self, state: State, leaders: Leaders, asked_at: Timestamp, cx: &mut Context<'_>) -> State {
        let has_new_leader = self.leaders != leaders;
        self.leaders = leaders;
        let starts_over = match state {
            State::Resting { until } => asked_at > until,
            // A slow controller may have stored the mark only after the copy had recovered.
            State::Copying { .. } => has_new_leader || cx.copies.diverged_mark(cx.key).is_some(),
            _ => has_new_leader,
        };
        if starts_over { self.probe(cx.position(), cx) } else { state }
    }

    fn probe(&mut self, position: Position, cx: &mut Context<'_>) -> State {
        debug_assert!(
            position.from == position.log_end || position.last_epoch.is_none(),
            "a copy that skips should claim no leader epoch at its new start"
        );
        self.position = position;
        self.is_comparison_put_off = false;
        self.is_retry = cx.copies.has_diverged(cx.key);
        cx.change = Some(SessionChange::Begin(position));
        cx.effects.push(Effect::Unproven);
        State::Probing
    }

    /// Returns true if the source names a leader whose epoch is older than that of the last copied batch. A broker that
    /// is cut off from its controller still leads in such an old epoch, so its shorter log proves no divergence.
    fn is_deposed(&self) -> bool {
        let Leaders { source_epoch, has_topic_id, .. } = self.leaders;
        has_topic_id && source_epoch.0 >= 0 && Some(source_epoch) < self.position.last_epoch
    }

    /// Returns the next state if the source has not accepted the position of a fetch.
    fn on_refusal(&self, fetched: &Fetched, cx: &mut Context<'_>) -> Option<State> {
        if fetched.error == ErrorCode::OffsetOutOfRange.code() {
            return Some(cx.locate(Refusal::OutOfRange));
        }
        if fetched.error != 0 {
            return Some(cx.rest(Obstacle::of_code(fetched.error)));
        }
        let (known_epoch, known_end) = fetched.diverging?;
        // A source replica that was filled from a compacted log knows only the epochs that still had a batch.
        let may_be_forgotten = known_end >= self.position.from && cx.copies.is_compacted(cx.key);
        Some(if may_be_forgotten { cx.locate(Refusal::EpochAfter(known_epoch)) } else { cx.fail(Misfit::Diverged) })
    }

    fn on_probed(&mut self, fetched: Fetched, cx: &mut Context<'_>) -> State {
        let is_deposed = self.is_deposed();
        if is_deposed {
            // Compare the records all the same, because a source that was restored to an older leader epoch looks like
            // this. A leader that really was deposed serves only committed records, which match the copy's.
            let claims_to_lead = fetched.error == 0 || fetched.error == ErrorCode::OffsetOutOfRange.code();
            if !claims_to_lead {
                return cx.hinder(DEPOSED);
            }
        } else if let Some(state) = self.on_refusal(&fetched, cx) {
            return state;
        }
        let Position { log_end, from, .. } = self.position;
        let source_start = if from > log_end { from } else { fetched.start };
        let has_new_records = !is_deposed && self.has_new_records(&fetched);
        let check = Check {
            stage: Stage::Disk,
            offsets: cx.copies.offsets(cx.key).start.max(source_start)..log_end,
            lane: if has_new_records { cx.lane_for_new_records() } else { Lane::Background },
            is_idle: !is_deposed && !has_new_records,
            is_committed: fetched.high_watermark >= log_end,
            began_at: cx.now,
            is_reported: false,
        };
        if check.offsets.is_empty() {
            // There is nothing to compare, so this response need not be fetched again.
            return self.conclude(check, Some(fetched), cx);
        }
        if check.is_idle && check.is_committed {
            cx.effects.push(Effect::Problem(None));
        }
        State::Comparing(check)
    }

    fn has_new_records(&self, fetched: &Fetched) -> bool {
        fetched.high_watermark > self.position.from || !fetched.records.is_empty()
    }

    /// Handles a fetch of a partition that was idle when its comparison began.
    fn on_watched(&self, mut check: Check, fetched: &Fetched, cx: &mut Context<'_>) -> State {
        if let Some(state) = self.on_refusal(fetched, cx) {
            return state;
        }
        if self.has_new_records(fetched) {
            check.is_idle = false;
            check.lane = cx.lane_for_new_records();
        }
        State::Comparing(check)
    }

    fn on_found(&mut self, mut check: Check, found: Found, cx: &mut Context<'_>) -> State {
        check.stage = match (check.stage, found) {
            (_, Found::Tail(tail)) => Stage::Source { tail, silence: None },
            (_, Found::InTier) => Stage::Tier { failures: 0 },
            (Stage::Tier { failures }, Found::TierFailed(error)) => {
                cx.effects.push(Effect::Problem(Some(format!("{IN_TIER}: {error}"))));
                check.is_reported = true;
                Stage::Tier { failures: failures + 1 }
            }
            (stage, Found::TierFailed(_)) => stage,
        };
        if check.need().is_some() { State::Comparing(check) } else { self.conclude(check, None, cx) }
    }

    fn on_read(&mut self, mut check: Check, fetched: &Fetched, cx: &mut Context<'_>) -> State {
        // The source's log does not have the offset. Any other error says nothing about the records.
        if fetched.error == ErrorCode::OffsetOutOfRange.code() {
            return self.conclude(check, None, cx);
        }
        if fetched.error != 0 {
            return cx.rest(Obstacle::of_code(fetched.error));
        }
        let Stage::Source { tail, silence } = &mut check.stage else { return State::Comparing(check) };
        let asked = tail.next_offset();
        let compared = tail.compare(&fetched.records);
        let Some(next) = tail.next_offset() else { return self.conclude(check, None, cx) };
        if let Err(error) = compared {
            return cx.hinder(&format!("the source sends a damaged batch at offset {next}: {error}"));
        }
        if Some(next) != asked {
            *silence = None;
            return State::Comparing(check);
        }
        if fetched.high_watermark <= next {
            check.is_committed = false;
            return self.conclude(check, None, cx);
        }
        let first_at = silence.map_or(cx.now, |silence| silence.first_at);
        *silence = Some(Silence { first_at, last_at: cx.now });
        self.on_silence(check, cx.now.ms_since(first_at), cx)
    }

    /// Handles a source that has sent nothing for `silent_ms`. The partition goes on asking, and shows why it waits.
    ///
    /// Kafka's cleaner may have removed the last batches of a log, and then no fetch gets any. So an idle, compacted
    /// partition counts as fitting after a while, or it could never be promoted. That cannot splice the copy, because
    /// the comparison is only put off: it starts again when the source has a new batch, which then shows the gap.
    fn on_silence(&mut self, mut check: Check, silent_ms: i64, cx: &mut Context<'_>) -> State {
        if check.is_idle && cx.copies.is_compacted(cx.key) {
            if silent_ms < MAX_IDLE_SILENCE_MS {
                return State::Comparing(check);
            }
            self.is_comparison_put_off = true;
            return self.conclude(check, None, cx);
        }
        if silent_ms >= MAX_UNREPORTED_MS {
            // This may last for hours, and must not slow down the other partitions that have new records.
            check.lane = Lane::Background;
            check.is_reported = true;
            cx.effects.push(Effect::Problem(Some(SILENT.to_owned())));
        }
        State::Comparing(check)
    }

    /// Ends a comparison with what it has shown so far. `fetched` is a response that may be appended if the copy fits.
    fn conclude(&mut self, check: Check, fetched: Option<Fetched>, cx: &mut Context<'_>) -> State {
        let (fit, is_unfinished) = match &check.stage {
            Stage::Source { tail, .. } => (tail.fit(), tail.next_offset().is_some()),
            Stage::Disk | Stage::Tier { .. } => (Fit::Unknown, false),
        };
        let mark = cx.copies.diverged_mark(cx.key);
        // A leader of an older release ignores the mark, and may have appended records that the source wrote after the
        // divergence. So the records just below the mark decide whether the logs match.
        if fit == Fit::Same
            && let Some(end) = mark.filter(|end| *end < check.offsets.end)
        {
            return State::Comparing(Check { stage: Stage::Disk, offsets: check.offsets.start..end, ..check });
        }
        match fit {
            Fit::Different => return cx.fail(Misfit::OtherRecords),
            Fit::Same if self.is_deposed() => return cx.hinder(DEPOSED),
            Fit::Unknown if self.is_deposed() => return cx.check_split(Some(check.began_at)),
            Fit::Unknown if cx.copies.has_diverged(cx.key) => return cx.fail(Misfit::Diverged),
            // The source serves only committed records, so wait until the rest of the tail can be read.
            Fit::Unknown if is_unfinished && !check.is_committed => {
                return cx.hinder("the source's high watermark is still below the end of the copy");
            }
            Fit::Same | Fit::Unknown => {}
        }
        self.outdated_since = None;
        if mark.is_some() {
            cx.effects.push(Effect::Unmark);
            return State::Unmarking;
        }
        match fetched {
            Some(fetched) => self.copy(fetched, cx),
            None => self.resume(cx),
        }
    }

    fn resume(&self, cx: &mut Context<'_>) -> State {
        cx.change = Some(SessionChange::Begin(self.position));
        State::Copying { start: None }
    }

    /// Takes the next step towards appending a response.
    fn copy(&self, fetched: Fetched, cx: &mut Context<'_>) -> State {
        let Leaders { epoch, source_epoch, .. } = self.leaders;
        // The checksum does not cover a base offset either. The log appends a batch after a gap only if the next batch
        // confirms it, or if it is the only one. In the second case, at least it must not lie beyond the source's end.
        if let Ok(first) = Batch::first(&fetched.records)
            && first.base_offset() > self.position.from
            && first.last_offset() >= fetched.high_watermark
        {
            let offset = first.base_offset();
            let end = fetched.high_watermark;
            return cx.hinder(&format!(
                "the source sends a batch with offset {offset}, but ends at {end}: its log may be damaged"
            ));
        }
        let batches = Batches::new(&fetched.records).map_while(Result::ok);
        match batches.map(|batch| batch.leader_epoch()).max() {
            // The checksum does not cover a batch's leader epoch, so an epoch that the source has not reached may be
            // damage.
            Some(highest) if source_epoch.0 >= 0 && highest > source_epoch => {
                return cx
                    .hinder(&format!("the source sends a batch of leader epoch {highest}, which it has not reached"));
            }
            Some(highest) if highest >= epoch => {
                cx.effects.push(Effect::RaiseEpoch(highest));
                return cx.hinder(&format!("its leader epoch is being raised above {highest}"));
            }
            _ => {}
        }
        let Position { log_end, from, .. } = self.position;
        let skip = (from > log_end).then_some(Prerequisite::Skip { from: log_end, to: from });
        for prerequisite in skip.into_iter().chain(self.note_of_deletes(&fetched, cx)) {
            if !cx.copies.has_stored(cx.key, prerequisite) {
                cx.effects.push(Effect::Store(prerequisite));
                return State::Preparing(fetched);
            }
        }
        // A response may be empty only because other partitions have filled it. So skip ahead without a batch only if
        // the source really has no records there. Otherwise the first batch decides where the log starts.
        let skips_to_end = skip.is_some() && fetched.high_watermark <= from;
        if fetched.records.is_empty() && !skips_to_end {
            return cx.copied(&fetched);
        }
        cx.effects.push(Effect::Append(self.position, fetched.records.clone()));
        State::Appending(fetched)
    }

    /// Returns what must be stored if compaction at the source may have removed a tombstone or marker from these
    /// batches before the copy got it.
    fn note_of_deletes(&self, fetched: &Fetched, cx: &Context<'_>) -> Option<Prerequisite> {
        let Position { log_end, from, .. } = self.position;
        if !has_gaps(from, &fetched.records) {
            return None;
        }
        let risk = cx.copies.delete_risk(cx.key);
        let keeps_records = from == log_end && cx.has_records();
        let is_at_risk = risk.is_second_hand || (risk.is_overtaken && keeps_records);
        if !is_at_risk {
            return None;
        }
        if risk.is_accepted {
            return Some(Prerequisite::MissedDeletes);
        }
        let last = Batches::new(&fetched.records).map_while(Result::ok).last();
        let below = last.map_or(from, |batch| batch.next_offset());
        Some(Prerequisite::Comparison { below, source_end: fetched.high_watermark })
    }

    /// Handles a position that is out of range at the source, whose log begins at `start`.
    fn realign(&mut self, start: Offset, cx: &mut Context<'_>) -> State {
        let Position { log_end, from, last_epoch } = self.position;
        if start <= from {
            // The source's log is shorter than the copy. Either the source has lost records, or we are asking a deposed
            // leader. A copy without a batch has no leader epoch that would show which.
            let may_be_deposed = last_epoch.is_none() && self.leaders.has_topic_id;
            return if may_be_deposed { cx.check_split(None) } else { cx.fail(Misfit::Diverged) };
        }
        // Never skip in a copy that has diverged. It may hold the only records of what the source has lost.
        let is_last_holder = cx.copies.has_diverged(cx.key);
        if is_last_holder {
            return cx.fail(Misfit::Diverged);
        }
        if cx.has_records()
            && let Some(rule) = cx.copies.protecting_rule(cx.key)
        {
            cx.effects.push(Effect::Release(log_end));
            return cx.hinder(&format!(
                "the source has deleted its next records, and to go on behind them would delete those that the rule \
                 {rule} protects here"
            ));
        }
        // The copy's log start follows the source's, so the records below it would be deleted here anyway.
        self.probe(Position { log_end, from: start, last_epoch: None }, cx)
    }

    /// Handles the source's first batch after the last epoch that both logs know. If the source has no records in the
    /// epochs that it lacks, copying continues. The copy's own records in those epochs are later removed by a
    /// comparison, as records that were compacted away.
    fn on_sought(&self, fetched: &Fetched, cx: &mut Context<'_>) -> State {
        if fetched.error != 0 {
            return cx.rest(Obstacle::of_code(fetched.error));
        }
        let Ok(next) = Batch::first(&fetched.records) else { return cx.hinder(UNANSWERED) };
        if next.base_offset() < self.position.from || Some(next.leader_epoch()) < self.position.last_epoch {
            return cx.fail(Misfit::Diverged);
        }
        let comparison = Prerequisite::Comparison { below: self.position.from, source_end: fetched.high_watermark };
        cx.effects.push(Effect::Store(comparison));
        State::Bridging
    }

    /// A broker that leads in an older epoch than the copy has was either deposed and does not know it, or restored to
    /// that epoch. The partition fails only if this lasts, and nothing in all that time suggests that the broker is cut
    /// off. `deposed_at` is from before the check for that, during which the network may have recovered.
    fn on_split_checked(&mut self, deposed_at: Option<Timestamp>, sign: Option<String>, cx: &mut Context<'_>) -> State {
        if let Some(sign) = sign {
            self.outdated_since = None;
            return cx.hinder(&sign);
        }
        let Some(deposed_at) = deposed_at else { return cx.fail(Misfit::Diverged) };
        let since = *self.outdated_since.get_or_insert(cx.now);
        if deposed_at >= since.plus_ms(MAX_OUTDATED_MS) { cx.fail(Misfit::Diverged) } else { cx.hinder(DEPOSED) }
    }

    /// Returns the problem to show, once a comparison has held up new records for a while.
    pub fn report_delay(&mut self, now: Timestamp) -> Option<Effect> {
        let State::Comparing(check) = &mut self.state else { return None };
        let problem = match check.stage {
            // A store that hangs causes no further event, so do not wait for one.
            Stage::Tier { .. } => IN_TIER,
            _ if now.ms_since(check.began_at) >= MAX_UNREPORTED_MS => COMPARING,
            _ => return None,
        };
        if check.is_idle || check.is_reported {
            return None;
        }
        check.is_reported = true;
        Some(Effect::Problem(Some(problem.to_owned())))
    }

    /// Returns what the partition needs from a job.
    pub fn need(&self) -> Option<(Lane, Need)> {
        match &self.state {
            State::Comparing(check) => Some((check.lane, check.need()?)),
            State::Seeking { offset, lane } => {
                Some((*lane, Need::Source { offset: *offset, bytes: 1, empty_at: None }))
            }
            _ => None,
        }
    }

    /// Returns a value that changes whenever the partition begins to wait for something else.
    pub fn step(&self) -> impl PartialEq + use<> {
        (discriminant(&self.state), self.need().map(|(_, need)| need))
    }

    /// Returns true if the partition belongs into the fetch session.
    pub fn is_fetched(&self) -> bool {
        match &self.state {
            State::Probing | State::Copying { .. } | State::Preparing(_) | State::Appending(_) => true,
            State::Comparing(check) => check.is_idle,
            _ => false,
        }
    }

    pub fn is_copying(&self) -> bool {
        matches!(self.state, State::Copying { .. })
    }

    pub fn awaits_start(&self) -> bool {
        matches!(self.state, State::Copying { start: Some(_) })
    }
}

impl Check {
    /// Returns `None` if nothing is left to compare.
    fn need(&self) -> Option<Need> {
        let offsets = self.offsets.clone();
        Some(match &self.stage {
            Stage::Disk => Need::Disk(offsets),
            Stage::Tier { failures } => Need::Tier { offsets, failures: *failures },
            Stage::Source { tail, silence } => {
                let empty_at = silence.map(|silence| silence.last_at);
                Need::Source { offset: tail.next_offset()?, bytes: tail.size_bytes(), empty_at }
            }
        })
    }

    fn reads_in(&self, lane: Lane) -> bool {
        self.lane == lane && matches!(self.stage, Stage::Source { .. })
    }
}

impl Context<'_> {
    /// Returns the position at the end of the copy.
    fn position(&self) -> Position {
        let end = self.copies.offsets(self.key).end;
        Position { log_end: end, from: end, last_epoch: self.copies.epoch_at(self.key, end.plus(-1)) }
    }

    fn has_records(&self) -> bool {
        !self.copies.offsets(self.key).is_empty()
    }

    /// A copy that has diverged is compared again and again, and must not delay the healthy ones.
    fn lane_for_new_records(&self) -> Lane {
        if self.copies.has_diverged(self.key) { Lane::Background } else { Lane::Urgent }
    }

    fn copied(&mut self, fetched: &Fetched) -> State {
        self.effects.push(Effect::Copied { source_end: fetched.high_watermark });
        State::Copying { start: self.follow_start(fetched.start) }
    }

    /// Deletes what the source has deleted. Returns `start` if that must wait for the copy's high watermark.
    fn follow_start(&mut self, start: Offset) -> Option<Offset> {
        if start <= self.copies.offsets(self.key).start {
            return None;
        }
        if self.copies.protecting_rule(self.key).is_some() {
            self.effects.push(Effect::Release(start));
            return None;
        }
        if start > self.copies.high_watermark(self.key) {
            return Some(start);
        }
        self.effects.push(Effect::Trim(start));
        None
    }

    fn locate(&mut self, refusal: Refusal) -> State {
        self.effects.extend([Effect::Unproven, Effect::ListStart]);
        State::Locating(refusal)
    }

    fn check_split(&mut self, deposed_at: Option<Timestamp>) -> State {
        self.effects.push(Effect::CheckSplit);
        State::CheckingSplit { deposed_at }
    }

    fn rest(&mut self, obstacle: Obstacle) -> State {
        match obstacle {
            Obstacle::Passing(_) => self.rest_for(0, obstacle),
            Obstacle::Lasting(misfit) => self.fail(misfit),
        }
    }

    fn hinder(&mut self, problem: &str) -> State {
        self.rest_for(0, Obstacle::Passing(problem.to_owned()))
    }

    fn fail(&mut self, misfit: Misfit) -> State {
        // A copy without records has nothing to lose, and nothing that a comparison could find equal.
        if misfit.is_divergence() && self.has_records() && self.copies.diverged_mark(self.key).is_none() {
            self.effects.push(Effect::Mark(self.copies.offsets(self.key).end));
        }
        self.rest_for(FAILURE_PAUSE_MS, Obstacle::Lasting(misfit))
    }

    fn rest_for(&mut self, ms: i64, obstacle: Obstacle) -> State {
        self.effects.push(Effect::Rest(obstacle));
        State::Resting { until: self.now.plus_ms(ms) }
    }
}
