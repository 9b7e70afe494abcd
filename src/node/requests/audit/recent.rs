//! The latest lines of this node's audit log, for `ottla audit` and the console.

use std::collections::VecDeque;

use host::sync::Mutex;
use host::system::PerProcess;
use model::{NodeId, Timestamp};
use wire::own_fields::{AuditLine, RecentAudit};

use super::budget::Kind;

/// The memory for each [`Lines`], in bytes.
const MAX_BYTES: usize = 512 << 10;

/// The changes, and all other lines. Anybody can cause refusals, which must not push changes out.
static KEPT: PerProcess<Mutex<[Lines; 2]>> = PerProcess::new(Mutex::default);

#[derive(Default)]
struct Lines {
    lines: VecDeque<(AuditLine, usize)>,
    bytes: usize,
    last_dropped: Timestamp,
}

pub(super) fn keep(kind: Kind, line: AuditLine, bytes: usize) {
    let kept = KEPT.get();
    let kept = &mut kept.lock()[usize::from(kind != Kind::Changed)];
    kept.lines.push_back((line, bytes));
    kept.bytes += bytes;
    while kept.bytes > MAX_BYTES
        && let Some((dropped, bytes)) = kept.lines.pop_front()
    {
        kept.bytes -= bytes;
        kept.last_dropped = dropped.timestamp;
    }
}

/// Returns the lines. They tell of all resources, so the caller must have the right to alter the cluster.
pub fn recent(node: NodeId) -> RecentAudit {
    let started = host::clock::now().plus_ms(-host::clock::uptime().0);
    let mut told = RecentAudit { node, since: started, ..RecentAudit::default() };
    for kept in KEPT.get().lock().iter() {
        told.since = told.since.max(kept.last_dropped);
        told.lines.extend(kept.lines.iter().map(|(line, _)| line.clone()));
    }
    told
}
