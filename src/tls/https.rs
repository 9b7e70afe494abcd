//! A blocking HTTP(S) client, used to fetch OAUTHBEARER tokens, the keys that verify them (JWKS), and schemas.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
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
    get(url).map_err(|error| error.to_string())
}

/// Like [`fetch`], but returns `None` for the status 404.
///
/// # Errors
/// As for [`fetch`].
pub fn fetch_if_exists(url: &str) -> Result<Option<String>, String> {
    match get(url) {
        Err(ureq::Error::StatusCode(404)) => Ok(None),
        other => other.map(Some).map_err(|error| error.to_string()),
    }
}

fn get(url: &str) -> Result<String, ureq::Error> {
    let request = match split_login(url) {
        Some((url, authorization)) => agent().get(url).header("Authorization", authorization),
        None => agent().get(url),
    };
    request.call()?.body_mut().with_config().limit(MAX_BYTES).read_to_string()
}

/// Splits a URL with `user:password@` into the rest of it and the header for basic authentication. ureq would send the
/// password without decoding its percent signs.
fn split_login(url: &str) -> Option<(String, String)> {
    let (scheme, rest) = url.split_once("://")?;
    let (login, _) = rest.split(['/', '?', '#']).next()?.rsplit_once('@')?;
    let mut credentials: Vec<u8> = percent_decode_str(login).collect();
    credentials.extend((!login.contains(':')).then_some(b':'));
    Some((format!("{scheme}://{}", &rest[login.len() + 1..]), format!("Basic {}", STANDARD.encode(credentials))))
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
    fn a_login_in_a_url_is_percent_decoded() {
        let expected = ("https://host:1/a@b".to_owned(), format!("Basic {}", STANDARD.encode("me:p@ss/+")));
        assert_eq!(split_login("https://me:p%40ss%2F+@host:1/a@b"), Some(expected));
        assert_eq!(split_login("https://host/a@b"), None);
    }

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
