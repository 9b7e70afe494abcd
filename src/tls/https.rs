//! A blocking HTTP(S) client, used to fetch OAUTHBEARER tokens and the keys that verify them (JWKS).

use std::sync::Arc;
use std::time::Duration;

use ureq::Agent;
use ureq::tls::{RootCerts, TlsConfig};

use crate::settings::cryptography;

/// The maximum size of a response body.
const MAX_BYTES: u64 = 1 << 20;
/// The maximum number of characters quoted from an error response.
const MAX_REASON: usize = 300;
const TIMEOUT: Duration = Duration::from_secs(10);

/// Fetches a document from an `http` or `https` URL. The server's certificate must be trusted by the operating system.
///
/// This blocks for up to ten seconds.
///
/// # Errors
/// The request fails, or the document is larger than 1 MiB.
pub fn fetch(url: &str) -> Result<String, String> {
    let mut response = agent().get(url).call().map_err(|error| error.to_string())?;
    response.body_mut().with_config().limit(MAX_BYTES).read_to_string().map_err(|error| error.to_string())
}

/// Sends a form with POST, and returns the response body. This blocks for up to ten seconds.
///
/// # Errors
/// The server cannot be reached, or responds with an error or with more than 1 MiB.
pub fn post(url: &str, authorization: &str, form: &str) -> Result<String, String> {
    let request = agent()
        .post(url)
        .header("Accept", "application/json")
        .header("Authorization", authorization)
        .header("Cache-Control", "no-cache")
        .content_type("application/x-www-form-urlencoded")
        .config()
        .http_status_as_error(false)
        .build();
    let mut response = request.send(form).map_err(|error| error.to_string())?;
    let body = response.body_mut().with_config().limit(MAX_BYTES).read_to_string();
    let body = body.map_err(|error| error.to_string())?;
    match response.status().is_success() {
        true => Ok(body),
        false => {
            let reason: String = body.chars().take(MAX_REASON).collect();
            Err(format!("{} {reason}", response.status()))
        }
    }
}

fn agent() -> Agent {
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::PlatformVerifier)
        .unversioned_rustls_crypto_provider(Arc::new(cryptography()))
        .build();
    Agent::config_builder().timeout_global(Some(TIMEOUT)).tls_config(tls).build().into()
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn documents_are_fetched_unless_they_are_too_large() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap());
        let server = host::task::spawn_thread("server", move || {
            for body in ["{}".to_owned(), " ".repeat(MAX_BYTES as usize + 1)] {
                let (mut client, _) = listener.accept().unwrap();
                let read = client.read(&mut [0; 4_096]).unwrap();
                assert!(read > 0);
                // Ignore write errors: the client disconnects once the body exceeds the size limit.
                let _ = write!(client, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            }
        })
        .unwrap();
        assert_eq!(fetch(&url).unwrap(), "{}");
        assert!(fetch(&url).is_err());
        server.join().unwrap();
        assert!(fetch(&url).is_err(), "a fetch should fail once the server has stopped");
    }
}
