//! Fuzzes a connection to a node's HTTP server. The input is all that the client sends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use web::{Page, PageFuture, Pages, Request, StatusCode};

const FORM: &str = "/form";
/// Longer than all time limits of a request.
const PATIENCE: Duration = Duration::from_secs(3_600);

/// Pages that repeat a client's text in a header, as a redirect after a login does.
#[derive(Default)]
struct Echo {
    was_asked: AtomicBool,
}

impl Pages for Echo {
    fn page(&self, request: Request) -> PageFuture<'_> {
        assert!(!request.is_form || request.path == FORM, "only one page takes forms");
        self.was_asked.store(true, Ordering::Relaxed);
        let page = match request.parameter("next").or(request.cookies.get("next")) {
            Some(next) => Page::redirect(next),
            None if request.credentials.is_none() => Page::text(StatusCode::UNAUTHORIZED, &request.host),
            None => Page::new(StatusCode::OK, "text/html", request.path),
        };
        Box::pin(async { Some(page) })
    }

    fn takes_forms(&self, path: &str) -> bool {
        path == FORM
    }
}

pub fn check(data: &[u8]) -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let (pages, mut responses) = (Arc::new(Echo::default()), Vec::new());
    runtime.block_on(async {
        let (mut client, server) = tokio::io::duplex(data.len() + 1_024);
        client.write_all(data).await.unwrap();
        // The client stays, and the paused clock skips to the server's time limits.
        let exchange =
            async { tokio::join!(web::answer(server, true, pages.clone()), client.read_to_end(&mut responses)) };
        let ended = tokio::time::timeout(PATIENCE, exchange).await;
        assert!(ended.is_ok(), "the server should close a silent connection");
    });
    assert!(responses.is_empty() || responses.starts_with(b"HTTP/1."), "the response should be HTTP");
    pages.was_asked.load(Ordering::Relaxed)
}
