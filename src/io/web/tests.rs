//! Tests the HTTP server by sending it requests over a socket.

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use flate2::read::GzDecoder;
use host::clock::monotonic;
use host::memory::Budget;
use host::net::{Listener, SocketOptions, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{COMPRESSED_BYTES, Page, PageFuture, Pages, Pieces, Request, StatusCode, serve};

struct TestPages;

impl Pages for TestPages {
    fn page(&self, request: Request) -> PageFuture<'_> {
        let page = match request.path.as_str() {
            "/ready" => Some(Page::text(StatusCode::SERVICE_UNAVAILABLE, "not yet")),
            "/long" => Some(Page::text(StatusCode::OK, &"x".repeat(COMPRESSED_BYTES))),
            "/request" => Some(Page::text(StatusCode::UNAUTHORIZED, &format!("{request:?}"))),
            _ => None,
        };
        Box::pin(async { page })
    }

    fn takes_forms(&self, path: &str) -> bool {
        path == "/request"
    }
}

/// Sends a request and returns the head and the body of the response.
async fn request(listener: &Listener, request: &str) -> (String, Vec<u8>) {
    exchange(listener, &format!("{request}\r\nConnection: close\r\n\r\n")).await
}

/// Sends `text` unchanged as the whole request, and returns the head and the body of the response.
async fn exchange(listener: &Listener, text: &str) -> (String, Vec<u8>) {
    let stream = Stream::connect(listener.local_addr().unwrap(), SocketOptions::default()).await.unwrap();
    let mut stream = std::pin::pin!(stream.into_io());
    stream.write_all(text.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    let end = response.windows(4).position(|window| window == b"\r\n\r\n").unwrap();
    let body = response.split_off(end + 4);
    (String::from_utf8(response).unwrap(), body)
}

#[tokio::test]
async fn responses_have_the_right_status_and_large_pages_are_compressed() {
    let listener = Arc::new(Listener::bind(([127, 0, 0, 1], 0).into(), SocketOptions::default()).unwrap());
    let mut tasks = host::task::JoinSet::new();
    tasks.spawn(serve(listener.clone(), Arc::new(TestPages)));
    let (head, body) = request(&listener, "GET /ready HTTP/1.1").await;
    assert!(head.starts_with("HTTP/1.1 503 ") && body == b"not yet\n", "{head}");
    assert!(request(&listener, "GET /absent HTTP/1.1").await.0.starts_with("HTTP/1.1 404 "));
    assert!(request(&listener, "DELETE /ready HTTP/1.1").await.0.starts_with("HTTP/1.1 405 "));
    let (head, body) = request(&listener, "GET /long HTTP/1.1").await;
    assert!(!head.contains("gzip") && body.len() > COMPRESSED_BYTES, "{head}");
    let (head, body) = request(&listener, "GET /long HTTP/1.1\r\nAccept-Encoding: deflate, gzip").await;
    assert!(head.contains("content-encoding: gzip"), "{head}");
    let mut text = String::new();
    GzDecoder::new(&body[..]).read_to_string(&mut text).unwrap();
    assert_eq!(text.len(), COMPRESSED_BYTES + 1);
}

#[tokio::test]
async fn the_parameters_and_credentials_of_a_request_are_decoded() {
    let listener = Arc::new(Listener::bind(([127, 0, 0, 1], 0).into(), SocketOptions::default()).unwrap());
    let mut tasks = host::task::JoinSet::new();
    tasks.spawn(serve(listener.clone(), Arc::new(TestPages)));
    let text = "GET /request?group=a%26b+c&x= HTTP/1.1\r\nHost: [::1]:9404\r\nAuthorization: Basic YWxpY2U6YTpi";
    let (head, body) = request(&listener, text).await;
    assert!(head.starts_with("HTTP/1.1 401 ") && head.contains("www-authenticate: Basic "), "{head}");
    let expected = "Request { path: \"/request\", parameters: [(\"group\", \"a&b c\"), (\"x\", \"\")], \
                    credentials: Some(Credentials(alice, password [hidden])), host: \"[::1]\", is_form: false, \
                    is_https: false, cookies: [hidden], token: None, is_from_login_proxy: false, \
                    is_on_loopback: true }\n";
    assert_eq!(String::from_utf8(body).unwrap(), expected);
    let (head, _) = request(&listener, "GET /request HTTP/1.1\r\nAccept: text/html,*/*").await;
    assert!(head.starts_with("HTTP/1.1 401 ") && !head.contains("www-authenticate"), "{head}");
}

#[tokio::test]
async fn cross_origin_and_oversized_forms_are_rejected() {
    let listener = Arc::new(Listener::bind(([127, 0, 0, 1], 0).into(), SocketOptions::default()).unwrap());
    let mut tasks = host::task::JoinSet::new();
    tasks.spawn(serve(listener.clone(), Arc::new(TestPages)));
    let form = |path: &str, origin: &str, body: &str| {
        let length = body.len();
        format!(
            "POST {path} HTTP/1.1\r\nHost: node:9404\r\n{origin}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        )
    };
    let own = "Origin: http://node:9404\r\n";
    let (head, body) = exchange(&listener, &form("/request?group=a", own, "to=%40b")).await;
    let body = String::from_utf8(body).unwrap();
    assert!(head.starts_with("HTTP/1.1 401 ") && body.contains("is_form: true"), "{head}{body}");
    assert!(body.contains("[(\"group\", \"a\"), (\"to\", \"@b\")]"), "{body}");
    let behind_proxies = [
        "Origin: https://kafka.example\r\nSec-Fetch-Site: same-origin\r\n",
        "Origin: http://kafka.example\r\nX-Forwarded-Host: kafka.example, inner\r\n",
    ];
    for origin in behind_proxies {
        let (head, _) = exchange(&listener, &form("/request", origin, "to=b")).await;
        assert!(head.starts_with("HTTP/1.1 401 "), "{origin}: {head}");
    }
    let foreign = [
        "",
        "Origin: null\r\n",
        "Origin: http://elsewhere\r\n",
        "Origin: http://node\r\n",
        "Origin: http://elsewhere\r\nX-Forwarded-Host: kafka.example\r\n",
        "Origin: http://node:9404\r\nSec-Fetch-Site: cross-site\r\n",
        "Origin: http://node:8080\r\nSec-Fetch-Site: same-site\r\n",
    ];
    for origin in foreign {
        let (head, _) = exchange(&listener, &form("/request", origin, "to=b")).await;
        assert!(head.starts_with("HTTP/1.1 403 "), "{origin}: {head}");
    }
    let (head, _) = exchange(&listener, &form("/request", own, &"x".repeat(crate::forms::MAX_FORM_BYTES + 1))).await;
    assert!(head.starts_with("HTTP/1.1 413 "), "{head}");
    assert!(exchange(&listener, &form("/ready", own, "")).await.0.starts_with("HTTP/1.1 405 "));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_sends_nothing_is_disconnected() {
    let listener = Arc::new(Listener::bind(([127, 0, 0, 1], 0).into(), SocketOptions::default()).unwrap());
    let mut tasks = host::task::JoinSet::new();
    tasks.spawn(serve(listener.clone(), Arc::new(TestPages)));
    let stream = Stream::connect(listener.local_addr().unwrap(), SocketOptions::default()).await.unwrap();
    let (started, mut stream) = (monotonic(), std::pin::pin!(stream.into_io()));
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    assert!(started.elapsed_ms() <= 11_000, "the server should hang up in 11 s, took {} ms", started.elapsed_ms());
}

/// Serves a page of a thousand numbered pieces, whose memory comes from this budget.
struct LongPages(Budget);

fn numbered_pieces() -> Vec<String> {
    (0..1_000).map(|number| format!("{number:999}\n")).collect()
}

impl Pages for LongPages {
    fn page(&self, _: Request) -> PageFuture<'_> {
        Box::pin(async {
            let pieces = Pieces::new(numbered_pieces(), self.0.reserve(1_000_000).await);
            Some(Page { pieces, ..Page::new(StatusCode::OK, "text/plain", "") })
        })
    }
}

#[tokio::test]
async fn a_page_in_pieces_holds_its_memory_until_it_is_sent() {
    let budget = Budget::new(1_000_000);
    for encoding in ["identity", "gzip"] {
        let (mut client, server) = tokio::io::duplex(100);
        let served = host::task::spawn(crate::answer(server, true, Arc::new(LongPages(budget.clone()))));
        let request = format!("GET / HTTP/1.1\r\nAccept-Encoding: {encoding}\r\nConnection: close\r\n\r\n");
        client.write_all(request.as_bytes()).await.unwrap();
        let mut response = vec![client.read_u8().await.unwrap()];
        assert!(budget.free_bytes() < budget.capacity(), "{encoding}");
        client.read_to_end(&mut response).await.unwrap();
        served.await.unwrap().unwrap();
        assert_eq!(budget.free_bytes(), budget.capacity(), "{encoding}");

        let end = response.windows(4).position(|window| window == b"\r\n\r\n").unwrap();
        let mut body = response.split_off(end + 4);
        assert!(String::from_utf8(response).unwrap().contains(&format!("content-length: {}\r", body.len())));
        if encoding == "gzip" {
            let compressed = std::mem::take(&mut body);
            GzDecoder::new(&compressed[..]).read_to_end(&mut body).unwrap();
        }
        assert!(body == numbered_pieces().concat().as_bytes(), "{encoding}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_stops_reading_loses_the_memory_of_its_page_and_a_slow_one_does_not() {
    let budget = Budget::new(1_000_000);
    let request = async || {
        let (mut client, server) = tokio::io::duplex(100);
        host::task::spawn(crate::answer(server, true, Arc::new(LongPages(budget.clone()))));
        client.write_all(b"GET / HTTP/1.1\r\nConnection: close\r\n\r\n").await.unwrap();
        host::task::timeout(Duration::from_secs(11), client.read_u8()).await.unwrap().unwrap();
        client
    };
    let _stopped = request().await;
    let mut slow = request().await;
    for _ in 0..20 {
        slow.read_exact(&mut vec![0; 50_000]).await.unwrap();
        host::task::sleep(Duration::from_secs(5)).await;
    }
}
