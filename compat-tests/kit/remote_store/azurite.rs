//! Azurite, Microsoft's emulator of Azure Blob Storage. It verifies the signature of each request.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use regex::Regex;
use ring::hmac;

use super::{BUCKET, Keys, Objects, Store, log_in, once_started};
use crate::kit::cache::{cached, run};
use crate::kit::process::Process;
use crate::kit::{http, port};

const PACKAGE: [(&str, &str); 2] =
    [("package.json", include_str!("package.json")), ("package-lock.json", include_str!("package-lock.json"))];
const ACCOUNT: &str = "ottlachecks";
const KEY: &[u8] = b"the key of an account on the loopback interface";
const VERSION: &str = "2023-11-03";

/// A running server with one container. It is killed when dropped.
#[derive(Debug)]
pub struct Azurite {
    process: Process,
    address: String,
}

impl Azurite {
    /// Starts a server that keeps its data in `dir`. Installs it with npm if it is not in the cache.
    ///
    /// # Errors
    /// The server cannot be installed, or does not start.
    pub fn start(dir: &Path) -> Result<Self> {
        let installed = cached("azurite", &PACKAGE, |dir| {
            let mut npm = Command::new("npm");
            npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel", "error"]);
            run(npm, dir).map(drop)
        })?;
        std::fs::create_dir_all(dir)?;
        let port = port::free()?.to_string();
        let mut node = Command::new("node");
        node.current_dir(dir).arg(installed.join("node_modules/.bin/azurite-blob"));
        node.args(["--blobHost", "127.0.0.1", "--blobPort", &port, "--location", "."]);
        node.args(["--disableTelemetry", "--skipApiVersionCheck", "--silent"]);
        node.env("AZURITE_ACCOUNTS", format!("{ACCOUNT}:{}", BASE64_STANDARD.encode(KEY)));
        let server = Self { process: Process::start(node, &log_in(dir))?, address: format!("127.0.0.1:{port}") };
        once_started(&server.process, || server.call("PUT", &[("restype", "container")]).map(drop))?;
        Ok(server)
    }

    /// Returns Ottla's own keys for the container.
    pub fn keys(&self) -> Keys {
        vec![
            ("ottla.remote.storage.url", format!("az://{BUCKET}/cluster")),
            ("ottla.remote.storage.options.endpoint", format!("http://{}/{ACCOUNT}", self.address)),
            ("ottla.remote.storage.options.account.name", ACCOUNT.to_owned()),
            ("ottla.remote.storage.options.account.key", BASE64_STANDARD.encode(KEY)),
        ]
    }

    /// Sends a request about the container, signed with the account's key. `query` must be sorted.
    fn call(&self, method: &str, query: &[(&str, &str)]) -> Result<String> {
        let path = format!("/{ACCOUNT}/{BUCKET}");
        let parameters: String = query.iter().map(|(name, value)| format!("\n{name}:{value}")).collect();
        // Each of eleven standard headers has a line, which is empty here.
        let signed = format!("{method}\n{}x-ms-version:{VERSION}\n/{ACCOUNT}{path}{parameters}", "\n".repeat(11));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, KEY), signed.as_bytes());
        let authorization = format!("SharedKey {ACCOUNT}:{}", BASE64_STANDARD.encode(signature));
        let query: Vec<String> = query.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let headers = [("x-ms-version", VERSION), ("Authorization", &authorization)];
        let (status, body) = http::request(&self.address, method, &format!("{path}?{}", query.join("&")), &headers)?;
        ensure!((200..300).contains(&status), "{method} {path} got status {status}: {body}");
        Ok(body)
    }
}

impl Store for Azurite {
    fn objects(&self) -> Result<Objects> {
        let listing =
            self.call("GET", &[("comp", "list"), ("include", "uncommittedblobs"), ("restype", "container")])?;
        ensure!(listing.contains("<NextMarker/>"), "the container has more objects than one response lists");
        let blob = Regex::new(r"<Name>([^<]+)</Name>.*?<Content-Length>(\d+)<")?;
        let blobs = blob.captures_iter(&listing).map(|found| found.extract().1);
        blobs.map(|[name, size]| Ok((name.to_owned(), size.parse()?))).collect()
    }
}
