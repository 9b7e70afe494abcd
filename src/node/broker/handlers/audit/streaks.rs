//! Distinguishes an application's routine work from an operator's command. A tool changes a resource once, whereas an
//! application changes it again and again on the same connection. Such a series of changes is called a *streak*.

use std::collections::BTreeMap;
use std::net::IpAddr;

use host::system::PerProcess;
use model::Timestamp;
use parking_lot::Mutex;
use wire::Session;

/// The longest pause within a streak.
const STREAK_MS: i64 = 60_000;
/// The maximum number of tracked streaks. A streak is a series of changes to one resource on one connection, which
/// marks them as an application's routine work. When the table is full, further streaks go unrecognized.
const MAX_STREAKS: usize = 20_000;
/// Only this many bytes of a name are compared.
const NAME_BYTES: usize = 256;

static STREAKS: PerProcess<Mutex<Streaks>> = PerProcess::new(Mutex::default);

#[derive(Default)]
struct Streaks {
    /// The time of the last change, by the client's address and port and the name of the resource.
    last_change: BTreeMap<(IpAddr, u16, String), Timestamp>,
    swept_at: i64,
}

/// Records a change of a group or a topic. Returns true if the same connection has changed the same resource within the
/// last minute.
pub fn continues_streak(session: &Session, name: &str) -> bool {
    let now = host::clock::uptime();
    let key = (session.peer, session.port, name[..name.floor_char_boundary(NAME_BYTES)].to_owned());
    let streaks = STREAKS.get();
    let mut streaks = streaks.lock();
    if now.0 - streaks.swept_at > STREAK_MS {
        streaks.last_change.retain(|_, at| now.ms_since(*at) < STREAK_MS);
        streaks.swept_at = now.0;
    }
    if streaks.last_change.len() >= MAX_STREAKS && !streaks.last_change.contains_key(&key) {
        return false;
    }
    streaks.last_change.insert(key, now).is_some_and(|previous| now.ms_since(previous) < STREAK_MS)
}
