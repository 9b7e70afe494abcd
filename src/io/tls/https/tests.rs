use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread::JoinHandle;

use rustls::{ServerConnection, StreamOwned};

use super::*;
use crate::tests::forms;

/// Reads the head of a request, and sends a response. Returns the request's first line.
fn answer(stream: &mut (impl Read + Write), response: &str) -> std::io::Result<String> {
    let lines = BufReader::new(&mut *stream).lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    let head = lines.collect::<Result<Vec<_>, _>>()?;
    stream.write_all(response.as_bytes())?;
    Ok(head.into_iter().next().unwrap_or_default())
}

fn response(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

/// Accepts `count` connections. Returns the port.
fn serve(count: usize, mut handle: impl FnMut(TcpStream) + Send + 'static) -> (u16, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let accept = move || listener.incoming().take(count).for_each(|stream| handle(stream.unwrap()));
    (port, host::task::spawn_thread("server", accept).unwrap())
}

/// Sends these responses, one on each connection, and then stops listening.
fn plain_server(responses: Vec<String>) -> String {
    let mut responses = responses.into_iter();
    // A client may disconnect early.
    let (port, _) = serve(responses.len(), move |mut stream| drop(answer(&mut stream, &responses.next().unwrap())));
    format!("http://127.0.0.1:{port}/keys")
}

/// Answers with a version 1 certificate for `localhost`, and requires a client certificate.
fn answer_with_tls(stream: TcpStream, response: &str) {
    let connection = ServerConnection::new(Arc::new(forms::server_of(&forms::node("version1", &[])))).unwrap();
    let _ = answer(&mut StreamOwned::new(connection, stream), response);
}

/// Returns an endpoint that is tried for a minute, and trusts the root of a form.
fn endpoint(url: String, trusted: &str) -> Endpoint {
    let text = forms::text("version1");
    let (key, chain) = text.split_at(text.find("-----BEGIN CERTIFICATE").unwrap());
    let options = [
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", &forms::root(trusted)),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", key),
        ("ssl.keystore.certificate.chain", chain),
        ("ssl.endpoint.identification.algorithm", ""),
    ];
    let tls = LoginOptions::new(&BTreeMap::from(options.map(|(key, value)| (key.to_owned(), value.to_owned()))));
    let (retry_backoff, retry_limit) = (Duration::from_millis(1), Duration::from_secs(60));
    Endpoint { url, tls, retry_backoff, retry_limit, ..Endpoint::default() }
}

#[test]
fn a_login_in_a_url_is_percent_decoded() {
    let expected = ("https://host:1/a@b".to_owned(), format!("Basic {}", STANDARD.encode("me:p@ss/+")));
    assert_eq!(split_login("https://me:p%40ss%2F+@host:1/a@b"), Some(expected));
    assert_eq!(split_login("https://host/a@b"), None);
}

#[test]
fn requests_to_an_api_share_a_connection_and_only_a_get_is_redirected() {
    let moved = "HTTP/1.1 302 Found\r\nlocation: /new\r\ncontent-length: 0\r\n\r\n";
    let found = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}";
    let (port, server) = serve(1, move |mut stream| {
        for (expected, response) in [("DELETE /api/old ", moved), ("GET /api/old ", moved), ("GET /new ", found)] {
            assert!(answer(&mut stream, response).unwrap().starts_with(expected));
        }
    });
    let api = RestApi::at(&format!("http://127.0.0.1:{port}/api/"));
    assert_eq!(api.call("DELETE", "/old", None, TIMEOUT), Ok((302, Vec::new())));
    assert_eq!(api.call("GET", "/old", None, TIMEOUT), Ok((200, b"{}".to_vec())));
    server.join().unwrap();
}

#[test]
fn only_a_get_is_repeated_if_the_api_closes_the_connection() {
    let found = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}";
    // These are the responses on each connection. An empty one stands for a request that is read, but not answered.
    let mut connections = vec![vec![found, ""], vec![found], vec![""]].into_iter();
    let (port, server) = serve(3, move |mut stream| {
        for response in connections.next().unwrap() {
            answer(&mut stream, response).unwrap();
        }
    });
    let api = RestApi::at(&format!("http://127.0.0.1:{port}"));
    assert_eq!(api.call("GET", "/first", None, TIMEOUT), Ok((200, b"{}".to_vec())));
    assert_eq!(api.call("GET", "/second", None, TIMEOUT), Ok((200, b"{}".to_vec())));
    assert_eq!(api.call("DELETE", "/third", None, TIMEOUT).unwrap_err(), "io: Peer disconnected");
    server.join().unwrap();
}

#[tokio::test]
async fn a_request_is_repeated_unless_that_is_useless() {
    let (busy, too_large) = (response("503 Busy", "later"), response("200 OK", &" ".repeat(MAX_BYTES as usize + 1)));
    let (found, denied) = (response("200 OK", "{}"), response("401 Unauthorized", "who?"));
    let endpoint = endpoint(plain_server(vec![busy.clone(), busy.clone(), found, denied, too_large, busy]), "version1");
    assert_eq!(endpoint.get().await.unwrap(), "{}");
    assert_eq!(endpoint.get().await.unwrap_err(), "401 Unauthorized who?");
    assert!(endpoint.get().await.unwrap_err().contains("larger"));
    let impatient = Endpoint { retry_limit: Duration::ZERO, ..endpoint };
    assert_eq!(impatient.get().await.unwrap_err(), "503 Service Unavailable later");
}

#[tokio::test]
async fn a_server_that_does_not_respond_is_given_up() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let endpoint = Endpoint { url, read_timeout: Some(Duration::from_millis(1)), ..Endpoint::default() };
    assert_eq!(endpoint.get().await.unwrap_err(), "timeout: receive response");
}

#[tokio::test]
async fn the_options_of_a_login_module_say_whom_to_trust() {
    let (port, server) = serve(3, |stream| answer_with_tls(stream, &response("200 OK", "{}")));
    let get = async |host: &str, trusted: &str| endpoint(format!("https://{host}:{port}/keys"), trusted).get().await;
    assert_eq!(get("localhost", "version1").await.unwrap(), "{}");
    assert!(get("localhost", "p521").await.unwrap_err().contains("UnknownIssuer"));
    assert!(get("127.0.0.1", "version1").await.unwrap_err().contains("not valid for name"));
    server.join().unwrap();
}

#[tokio::test]
async fn a_redirect_does_not_end_the_encryption() {
    let target = plain_server(vec![response("200 OK", "{}")]);
    let redirect = response(&format!("302 Found\r\nlocation: {target}"), "");
    let (port, _) = serve(1, move |stream| answer_with_tls(stream, &redirect));
    let error = endpoint(format!("https://localhost:{port}/keys"), "version1").get().await.unwrap_err();
    assert!(error.contains("https only"), "{error}");
    assert_eq!(endpoint(target, "version1").get().await.unwrap(), "{}");
}

#[tokio::test]
async fn a_proxy_carries_the_encrypted_request() {
    let (port, proxy) = serve(1, |mut stream| {
        let request = answer(&mut stream, "HTTP/1.1 200 OK\r\n\r\n").unwrap();
        assert!(request.starts_with("CONNECT localhost:"), "{request}");
        answer_with_tls(stream, &response("200 OK", "{}"));
    });
    let java = JavaProperties(format!("-Dhttps.proxyHost=127.0.0.1 -Dhttps.proxyPort={port} -Dhttp.nonProxyHosts="));
    let endpoint =
        Endpoint { retry_limit: Duration::ZERO, ..endpoint(format!("https://localhost:{port}/"), "version1") };
    assert_eq!(endpoint.with_retries(java, get).await.unwrap(), "{}");
    proxy.join().unwrap();
}
