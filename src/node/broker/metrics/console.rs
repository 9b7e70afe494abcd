//! Serves the web console, beside the metrics or on an address of its own.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use host::net::{Listener, SocketOptions};
use host::task::Worker;
use quorum::AppliedImage;
use tokio::sync::watch;
use web::{Page, PageFuture, StatusCode};

/// The web console of a node; unset until the node has started.
pub type Console = Arc<OnceLock<Arc<dyn web::Pages>>>;

/// The pages of the console. They are disabled while any ACL names a specific host.
#[derive(Clone)]
pub struct ConsolePages {
    pub console: Console,
    pub images: watch::Receiver<AppliedImage>,
    /// True if its users come through a login proxy.
    pub takes_tokens: bool,
    /// True if it answers only on loopback addresses, although its port may be open on others.
    pub is_for_loopback: bool,
}

impl ConsolePages {
    /// Starts to serve the console, and nothing else. Returns the task, and the address that it listens on.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub async fn serve(self, address: &config::HostPort) -> std::io::Result<(Worker, SocketAddr)> {
        let listener = Arc::new(Listener::bind(super::first_address(address).await?, SocketOptions::default())?);
        let bound = listener.local_addr()?;
        let pages = Arc::new(self);
        Ok((Worker::restarted("console", move |_| web::serve(listener.clone(), pages.clone())), bound))
    }

    fn has_acls_with_hosts(&self) -> bool {
        self.images.borrow().image.acls.iter().any(|(acl, _)| acl.host != model::acl::WILDCARD)
    }
}

impl web::Pages for ConsolePages {
    fn page(&self, request: web::Request) -> PageFuture<'_> {
        Box::pin(async move {
            if self.is_for_loopback && !request.is_on_loopback {
                let message = "the console has no login, so it answers only on 127.0.0.1, like the broker's listeners; \
                               ottla.console.listener gives it another address";
                return Some(Page::text(StatusCode::FORBIDDEN, message));
            }
            // The console's requests come from this node's address, not from the user's, so they would bypass such an ACL.
            if self.has_acls_with_hosts() {
                let message = "the console is disabled because an ACL has a host other than *";
                return Some(Page::text(StatusCode::FORBIDDEN, message));
            }
            self.console.get()?.page(request).await
        })
    }

    fn takes_forms(&self, path: &str) -> bool {
        self.console.get().is_some_and(|console| console.takes_forms(path))
    }
}
