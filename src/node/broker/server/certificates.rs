//! Watches the key stores and trust stores of a node, and reports problems with them.
//!
//! Certificates are checked only when a connection is opened, and connections between nodes stay open for a long time.
//! Without this task, nobody would notice an expired or badly renewed certificate until a failover needs new
//! connections.

use std::collections::BTreeMap;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::task::Worker;
use host::troubles::{Held, Trouble};
use tls::ListenerTls;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which unchanged stores are examined.
const EXAMINE_INTERVAL_MS: u64 = 30_000;

/// Starts the task, if a listener has TLS.
pub fn start(listeners: Vec<ListenerTls>) -> Option<Worker> {
    if listeners.is_empty() {
        return None;
    }
    Some(Worker::restarted("certificates", move |_| run(listeners.clone())))
}

async fn run(listeners: Vec<ListenerTls>) {
    let mut watched = Vec::from_iter(listeners.iter().map(Watched::new));
    loop {
        let round = host::task::blocking(move || {
            for listener in &mut watched {
                listener.check();
            }
            watched
        });
        watched = round.await.unwrap_or_else(|_| listeners.iter().map(Watched::new).collect());
        host::task::sleep_about(RELOAD_INTERVAL).await;
    }
}

struct Watched {
    tls: ListenerTls,
    /// The generation of the stores that was last examined, and when.
    examined: Option<(u64, Instant)>,
    refusal: Option<Held>,
    troubles: BTreeMap<Trouble, Option<Held>>,
}

impl Watched {
    fn new(tls: &ListenerTls) -> Self {
        Self { tls: tls.clone(), examined: None, refusal: None, troubles: BTreeMap::new() }
    }

    fn check(&mut self) {
        self.tls.reload();
        let generation = self.tls.generation();
        if self.examined.is_some_and(|(last, at)| last == generation && at.elapsed_ms() < EXAMINE_INTERVAL_MS) {
            return;
        }
        self.examined = Some((generation, monotonic()));
        let subject = format!("the listener {}", self.tls.name());
        match self.tls.refusal() {
            Some(cause) => {
                Trouble::Config.keep(&mut self.refusal, format!("the new TLS configuration of {subject}"), cause);
            }
            None => self.refusal = None,
        }
        let mut before = std::mem::take(&mut self.troubles);
        for (kind, cause) in self.tls.examine() {
            let mut held = before.remove(&kind).flatten();
            if held.is_none() {
                tracing::warn!("this node {} {subject}: {cause}", kind.what());
            }
            kind.keep(&mut held, &subject, cause);
            self.troubles.insert(kind, held);
        }
    }
}
