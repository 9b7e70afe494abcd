//! Prevents clients from using up the file descriptors that are reserved for peers, on a listener that both use.
//!
//! We cannot tell a client from another node until it sends a request. Until then, a connection with a reserved
//! descriptor is *on trial*. It is closed if its trial takes too long. If too many connections are on trial, the oldest
//! one is closed. So even clients that send nothing cannot use up the reserved descriptors.

use std::collections::VecDeque;
use std::sync::Weak;
use std::time::Duration;

use host::task::JoinHandle;
use tokio::sync::oneshot;

use crate::connection::Shared;
use crate::responses::Phase;

/// The time for the TLS handshake, the login and the first request.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// How long the listener pauses after it has closed the oldest unidentified connection to make room. The pause gives
/// that connection time to close, and gives newer connections time to send their first requests.
const PAUSE: Duration = Duration::from_millis(5);

/// Ends a trial successfully, by reporting that the connection comes from a peer.
pub(crate) type Pass = oneshot::Sender<()>;

/// The connections of a listener that are on trial. Dropping it closes them.
pub(crate) struct Trials {
    /// Oldest first.
    running: VecDeque<Trial>,
    capacity: usize,
}

struct Trial(JoinHandle<()>);

/// Closes a connection when dropped, unless the connection has passed its trial.
struct Pending {
    connection: Weak<Shared>,
    passed: oneshot::Receiver<()>,
}

impl Trials {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { running: VecDeque::new(), capacity }
    }

    /// Starts a trial. `serve` performs the handshake, and starts the connection's tasks.
    pub(crate) async fn start<F>(&mut self, serve: impl FnOnce(Pass) -> F)
    where
        F: Future<Output = Option<Weak<Shared>>> + Send + 'static,
    {
        let (pass, passed) = oneshot::channel();
        let serving = serve(pass);
        let trial = async move {
            let Some(connection) = serving.await else { return };
            let mut pending = Pending { connection, passed };
            if (&mut pending.passed).await.is_ok() {
                pending.connection = Weak::new();
            }
        };
        self.running.retain(|trial| !trial.0.is_finished());
        self.running.push_back(Trial(host::task::spawn(async {
            let _ = host::task::timeout(TIME_LIMIT, trial).await;
        })));
        if self.running.len() > self.capacity {
            self.running.pop_front();
            host::task::sleep(PAUSE).await;
        }
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.upgrade()
            && self.passed.try_recv().is_err()
        {
            connection.responses.enter(Phase::Closed);
        }
    }
}
