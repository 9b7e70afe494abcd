//! The latest lines of this node's audit log, for `ottla audit` and the console.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use host::sync::Mutex;
use host::system::PerProcess;
use model::{NodeId, Timestamp};
use wire::own_fields::{AuditLine, RecentAudit};
use wire::schema::{Encoding, Value as _};

use super::budget::Kind;

/// The size limit of each [`Lines`], measured as the size of its lines in the log.
const MAX_BYTES: usize = 512 << 10;
/// How the lines are encoded in memory.
const ENCODING: Encoding = Encoding { version: 0, flexible: true, nullable: false, tagged: false };

/// The recent audit lines, in two separate lists: the changes, and all other lines. Anybody can cause refusals, so in a
/// single list anybody could push out the changes.
static KEPT: PerProcess<Mutex<[Lines; 2]>> = PerProcess::new(Mutex::default);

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
        self.lines.iter().flat_map(|line| AuditLine::decode(&mut Bytes::copy_from_slice(&line.encoded), ENCODING))
    }
}

pub(super) fn keep(kind: Kind, line: &AuditLine, bytes: usize) {
    KEPT.get().lock()[usize::from(kind != Kind::Changed)].push(line, bytes);
}

/// Returns the recent lines. They cover all resources, so the client must have the right to alter the cluster.
pub fn recent(node: NodeId) -> RecentAudit {
    let started = host::clock::now().plus_ms(-host::clock::uptime().0);
    let mut told = RecentAudit { node, since: started, ..RecentAudit::default() };
    for kept in KEPT.get().lock().iter() {
        told.since = told.since.max(kept.last_dropped);
        told.lines.extend(kept.decoded());
    }
    told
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
