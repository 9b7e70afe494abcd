//! Resolves the host names that this process connects to, so that slow or failing DNS does not cut the process off from
//! its peers.
//!
//! Each new connection requests a lookup, because a peer may have moved. Only one lookup per name runs at a time, and
//! it runs to its end even if nobody waits for it any more. If the lookup is slow or fails, the caller gets the last
//! good addresses.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::clock::{Instant, monotonic};
use crate::system::PerProcess;
use crate::task::{self, compiled_once};
use crate::troubles::Trouble;

/// How long after the start of a lookup a caller waits for the answer, before it uses the last good addresses.
const PATIENCE_MS: u64 = 50;
/// A lookup that takes this long is reported.
const SLOW: Duration = Duration::from_secs(1);
/// The last good addresses are dropped when lookups have failed for this long, because they may belong to another
/// machine by then.
const MAX_FAILING_MS: u64 = 3_600_000;
/// A name that the name server does not know is reported only after this time. On Kubernetes, a pod's name disappears
/// at each restart, until the new pod has an address and the name server's cache has expired.
const MAX_UNKNOWN_MS: u64 = 120_000;
/// If a name was not looked up for this long, its earlier failures are forgotten, because DNS may have worked in
/// between. The time towards [`MAX_FAILING_MS`] then starts again.
const MAX_GAP_MS: u64 = 600_000;
/// The least time between two warnings about a name.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The least time between two lookups for [`has_moved`].
const RECHECK_MS: u64 = 5_000;
/// The longest pause between two lookups for [`until_moved`].
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// Beyond this many names, the one that was looked up longest ago is forgotten.
const MAX_NAMES: usize = 4_096;

static NAMES: PerProcess<Mutex<BTreeMap<String, Name>>> = PerProcess::new(Mutex::default);
/// Notified when a lookup has ended.
static ANSWERED: PerProcess<Notify> = PerProcess::new(Notify::new);

/// Addresses without a port, or the kind and text of an error.
type Answer = Result<Vec<SocketAddr>, (io::ErrorKind, String)>;

#[derive(Default)]
struct Name {
    last_good: Option<Vec<SocketAddr>>,
    latest: Option<Lookup>,
    failing_since: Option<Instant>,
    warned_at: Option<Instant>,
}

#[derive(Clone)]
struct Lookup {
    started: Instant,
    /// Closed when the lookup's task has ended.
    answer: watch::Receiver<Option<Answer>>,
}

/// Returns the addresses of a host, or its last good addresses. The list is never empty. Waits for slow DNS only if
/// there are no last good addresses.
#[compiled_once]
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let mut addresses = loop {
        let lookup = start_or_join(host);
        if let Some(known) = last_good(host) {
            let _ = task::timeout_at(lookup.started.plus_ms(PATIENCE_MS), lookup.answer()).await;
            break last_good(host).unwrap_or(known);
        }
        if let Some(answer) = lookup.answer().await {
            break answer.map_err(|(kind, cause)| io::Error::new(kind, format!("{host}:{port}: DNS: {cause}")))?;
        }
        task::yield_now().await;
    };
    for address in &mut addresses {
        address.set_port(port);
    }
    Ok(addresses)
}

/// Starts a lookup of a host that may be needed after a failover, when DNS may be down too.
pub fn look_up_ahead(host: &str) {
    if host.parse::<IpAddr>().is_err() {
        start_or_join(host);
    }
}

/// Returns true if the host's known addresses no longer include `ip`. Does not wait. It starts a lookup from time to
/// time, and a later call sees the answer.
pub fn has_moved(host: &str, ip: IpAddr) -> bool {
    let started = NAMES.get().lock().get(host).and_then(Name::looked_up_at);
    if started.is_some_and(|at| at.elapsed_ms() >= RECHECK_MS) {
        start_or_join(host);
    }
    last_good(host).is_some_and(|known| known.iter().all(|address| address.ip() != ip))
}

/// Waits until a host no longer resolves to any of the `used` addresses. Looks the host up repeatedly, with growing
/// pauses, and also notices the results of other callers' lookups.
pub async fn until_moved(host: &str, used: &[SocketAddr]) {
    if host.parse::<IpAddr>().is_ok() {
        return std::future::pending().await;
    }
    let is_used = |address: &SocketAddr| used.iter().any(|old| old.ip() == address.ip());
    let moved_to = || last_good(host).filter(|known| !known.iter().any(is_used));
    let answered = ANSWERED.get();
    let mut pause = Duration::from_secs(1);
    while task::timeout(pause, task::wait_for(&answered, moved_to)).await.is_err() {
        start_or_join(host);
        pause = MAX_PAUSE.min(pause * 2);
    }
}

fn last_good(host: &str) -> Option<Vec<SocketAddr>> {
    NAMES.get().lock().get(host)?.last_good.clone()
}

fn start_or_join(host: &str) -> Lookup {
    let names = NAMES.get();
    let mut names = names.lock();
    if names.len() >= MAX_NAMES
        && !names.contains_key(host)
        && let Some((oldest, _)) = names.iter().min_by_key(|(_, name)| name.looked_up_at())
    {
        let oldest = oldest.clone();
        names.remove(&oldest);
    }
    let name = names.entry(host.to_owned()).or_default();
    if let Some(lookup) = &name.latest
        && lookup.is_running()
    {
        return lookup.clone();
    }
    if name.looked_up_at().is_some_and(|at| at.elapsed_ms() > MAX_GAP_MS) {
        name.failing_since = None;
    }
    let (sender, answer) = watch::channel(None);
    task::spawn(run(host.to_owned(), sender));
    name.latest.insert(Lookup { started: monotonic(), answer }).clone()
}

async fn run(host: String, sender: watch::Sender<Option<Answer>>) {
    let mut asking = pin!(super::ask_resolver(&host, 0));
    let result = match task::timeout(SLOW, &mut asking).await {
        Ok(result) => result,
        Err(_) => {
            warn(&host, "a lookup takes more than a second");
            asking.await
        }
    };
    let answer = result.map_err(|error| (error.kind(), error.to_string()));
    let mut failure = None;
    if let Some(name) = NAMES.get().lock().get_mut(&host) {
        name.record(&answer);
        failure = name.failure_to_report(&answer);
    }
    if let Some(cause) = failure {
        warn(&host, &cause);
    }
    sender.send_replace(Some(answer));
    ANSWERED.get().notify_waiters();
}

fn warn(host: &str, cause: &str) {
    Trouble::Dns.recurs(host, cause, WARNING_INTERVAL / 2);
    let names = NAMES.get();
    let mut names = names.lock();
    let Some(name) = names.get_mut(host) else { return };
    if name.warned_at.is_some_and(|at| monotonic() < at.plus(WARNING_INTERVAL)) {
        return;
    }
    name.warned_at = Some(monotonic());
    let is_known = name.last_good.is_some();
    drop(names);
    if is_known {
        tracing::warn!(host, cause, "DNS is slow or fails; using the last good address");
    } else {
        tracing::warn!(host, cause, "DNS is slow; connections wait for the first answer");
    }
}

impl Name {
    fn looked_up_at(&self) -> Option<Instant> {
        self.latest.as_ref().map(|lookup| lookup.started)
    }

    fn record(&mut self, answer: &Answer) {
        if let Ok(addresses) = answer {
            self.last_good = Some(addresses.clone());
            self.failing_since = None;
        } else if self.failing_since.get_or_insert_with(monotonic).elapsed_ms() >= MAX_FAILING_MS {
            self.last_good = None;
        }
    }

    /// Returns the cause for a warning, if the answer that was just recorded deserves one.
    fn failure_to_report(&self, answer: &Answer) -> Option<String> {
        let Err((kind, cause)) = answer else { return None };
        // Without a last good address, the caller of `look_up` gets the error, and reports it.
        let is_hidden_from_callers = self.last_good.is_some();
        if !is_hidden_from_callers {
            return None;
        }
        if *kind != io::ErrorKind::NotFound {
            return Some(cause.clone());
        }
        if self.failing_since?.elapsed_ms() < MAX_UNKNOWN_MS {
            return None;
        }
        Some("the name has had no address for over two minutes, so its node may be down".to_owned())
    }
}

impl Lookup {
    fn is_running(&self) -> bool {
        self.answer.has_changed().is_ok()
    }

    /// Returns `None` if the runtime that ran the lookup has shut down.
    async fn answer(mut self) -> Option<Answer> {
        self.answer.wait_for(Option::is_some).await.ok()?.clone()
    }
}
