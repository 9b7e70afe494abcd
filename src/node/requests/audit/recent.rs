//! The latest lines of this node's audit log, for `ottla audit` and the console. The node saves them in a file, and
//! restores them when it starts.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use host::sync::Mutex;
use host::system::PerProcess;
use model::{NodeId, Timestamp};
use tokio::sync::Notify;
use wire::own_fields::{AuditLine, RecentAudit};
use wire::schema::{Encoding, Value as _};

use super::budget::Kind;

/// The size limit of each [`Lines`], measured as the size of its lines in the log.
const MAX_BYTES: usize = 512 << 10;
/// How the lines are encoded in memory.
const ENCODING: Encoding = Encoding { version: 0, flexible: true, nullable: false, tagged: false };

static KEPT: PerProcess<Mutex<Kept>> = PerProcess::new(Mutex::default);
/// Notified when the list of changes gets a line.
static CHANGED: PerProcess<Notify> = PerProcess::new(Notify::new);

wire::schema! {
    /// The recent lines, as a node saves them.
    message SavedAudit versions 0-0, flexible 0+ {
        /// No line after this time is missing.
        since: Timestamp, 0+;
        /// The lines of both lists, each list with its oldest line first.
        lines: Vec<SavedLine>, 0+;
    }

    /// A saved line.
    struct SavedLine {
        /// True if the line is in the list of changes.
        is_change: bool, 0+;
        /// Its size in the log.
        bytes: i32, 0+;
        /// The line.
        line: AuditLine, 0+;
    }
}

/// The recent audit lines, in two separate lists. Anybody can cause refusals, so in a single list anybody could push out
/// the changes.
#[derive(Default)]
struct Kept {
    changes: Lines,
    others: Lines,
    /// The time from which the restored lines are complete; `None` if lines from before the node's start may be missing.
    restored_since: Option<Timestamp>,
    /// The number of lines that were added since the node started.
    additions: u64,
}

impl Kept {
    fn list(&mut self, is_change: bool) -> &mut Lines {
        if is_change { &mut self.changes } else { &mut self.others }
    }

    /// Returns the time after which no line is missing.
    fn since(&self) -> Timestamp {
        let started = host::clock::now().plus_ms(-host::clock::uptime().0);
        self.restored_since.unwrap_or(started).max(self.changes.last_dropped).max(self.others.last_dropped)
    }
}

#[derive(Default)]
struct Lines {
    lines: VecDeque<KeptLine>,
    bytes: usize,
    last_dropped: Timestamp,
}

struct KeptLine {
    timestamp: Timestamp,
    /// Its size in the log.
    bytes: usize,
    /// The encoded line. An [`AuditLine`] would take three times as much memory, because each of its fields is a
    /// separate allocation.
    encoded: Box<[u8]>,
}

impl Lines {
    fn push(&mut self, line: &AuditLine, bytes: usize) {
        let mut encoded = BytesMut::new();
        // Only an overlong string can cause an error, and the caller has cut the strings.
        if line.encode(&mut encoded, ENCODING).is_err() {
            self.last_dropped = line.timestamp;
            return;
        }
        self.lines.push_back(KeptLine { timestamp: line.timestamp, bytes, encoded: Box::from(&encoded[..]) });
        self.bytes += bytes;
        while self.bytes > MAX_BYTES
            && let Some(dropped) = self.lines.pop_front()
        {
            self.bytes -= dropped.bytes;
            self.last_dropped = self.last_dropped.max(dropped.timestamp);
        }
    }

    fn decoded(&self) -> impl Iterator<Item = AuditLine> {
        self.lines.iter().filter_map(KeptLine::decoded)
    }
}

impl KeptLine {
    fn decoded(&self) -> Option<AuditLine> {
        AuditLine::decode(&mut Bytes::copy_from_slice(&self.encoded), ENCODING).ok()
    }
}

pub(super) fn keep(kind: Kind, line: &AuditLine, bytes: usize) {
    let is_change = kind == Kind::Changed;
    let all = KEPT.get();
    let mut kept = all.lock();
    kept.list(is_change).push(line, bytes);
    kept.additions += 1;
    if is_change {
        CHANGED.get().notify_one();
    }
}

/// Returns the recent lines. They cover all resources, so the client must have the right to alter the cluster.
pub fn recent(node: NodeId) -> RecentAudit {
    let all = KEPT.get();
    let kept = all.lock();
    let lines = kept.changes.decoded().chain(kept.others.decoded()).collect();
    RecentAudit { node, since: kept.since(), lines, ..RecentAudit::default() }
}

/// Returns the number of lines that were added since the node started.
pub fn additions() -> u64 {
    KEPT.get().lock().additions
}

/// Waits until a change has been logged since the last call. Refusals and changes that may be routine do not count.
pub async fn until_changed() {
    CHANGED.get().notified().await;
}

/// Returns what the node must save to [`restore`] its lines.
pub fn to_save() -> SavedAudit {
    let all = KEPT.get();
    let kept = all.lock();
    let mut saved = SavedAudit { since: kept.since(), ..SavedAudit::default() };
    for (is_change, list) in [(true, &kept.changes), (false, &kept.others)] {
        for kept_line in &list.lines {
            let Some(line) = kept_line.decoded() else { continue };
            saved.lines.push(SavedLine { is_change, bytes: kept_line.bytes as i32, line, ..SavedLine::default() });
        }
    }
    saved
}

/// Restores the lines of earlier runs. Call it before the node serves requests. `has_gap` is true if lines may have been
/// logged after these were saved. The list is then complete only since this start.
pub fn restore(saved: &SavedAudit, has_gap: bool) {
    let all = KEPT.get();
    let mut kept = all.lock();
    if !has_gap {
        kept.restored_since = Some(saved.since);
    }
    for SavedLine { is_change, bytes, line, .. } in &saved.lines {
        kept.list(*is_change).push(line, bytes.unsigned_abs() as usize);
    }
}

#[cfg(test)]
mod tests {
    use super::super::LINE_BYTES;
    use super::*;

    #[test]
    fn the_latest_lines_are_kept_whole_and_within_the_memory_limit() {
        let line = |number: i64| AuditLine {
            timestamp: Timestamp(number),
            action: "DeleteGroups".to_owned(),
            resource: format!("group größe-{number:05}"),
            outcome: "done".to_owned(),
            address: "127.0.0.1".to_owned(),
            principal: "User:ANONYMOUS".to_owned(),
            client_id: "admin".to_owned(),
            old: "a\0b".to_owned(),
            ..AuditLine::default()
        };
        let bytes = LINE_BYTES + 50;
        let mut kept = Lines::default();
        for number in 0..10_000 {
            kept.push(&line(number), bytes);
        }

        let first = 10_000 - (MAX_BYTES / bytes) as i64;
        assert_eq!(Vec::from_iter(kept.decoded()), Vec::from_iter((first..10_000).map(line)));
        assert_eq!(kept.last_dropped, Timestamp(first - 1));
        let encoded: usize = kept.lines.iter().map(|line| line.encoded.len()).sum();
        assert!(kept.lines.capacity() * size_of::<KeptLine>() + encoded <= MAX_BYTES);
    }
}
