//! SeaweedFS, a server with the API of Amazon S3. It verifies the signature of each request.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use checks::need::environment::SEAWEEDFS;
use serde_json::{Value, json};

use super::{BUCKET, Keys, Objects, Store, log_in, once_started};
use crate::kit::process::Process;
use crate::kit::{http, port};

const ACCESS_KEY: &str = "ottla-checks";
/// The bit of a folder in Go's file modes.
const IS_FOLDER: u64 = 1 << 31;

/// A running server with one bucket. It is killed when dropped.
#[derive(Debug)]
pub struct SeaweedFs {
    process: Process,
    s3: String,
    /// The address of the filer, which shows a bucket as a folder, with its unfinished uploads.
    filer: String,
    /// The sockets that the server puts in `/tmp`, whatever it is told.
    sockets: Vec<PathBuf>,
}

impl SeaweedFs {
    /// The secret key, which no output of a broker may show.
    pub const SECRET: &str = "c2VhdzNlZC1zZWNyZXQta2V5";

    /// Starts a server that keeps its data in `dir`.
    ///
    /// # Errors
    /// The server is not installed, or does not start.
    pub fn start(dir: &Path) -> Result<Self> {
        std::fs::create_dir_all(dir)?;
        let credentials = json!([{ "accessKey": ACCESS_KEY, "secretKey": Self::SECRET }]);
        let user = json!({ "name": "broker", "credentials": credentials, "actions": ["Read", "Write", "List"] });
        std::fs::write(dir.join("s3.json"), json!({ "identities": [user] }).to_string())?;
        let mut weed = Command::new(SEAWEEDFS.bin()?.join("weed"));
        weed.current_dir(dir).args(["server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false"]);
        weed.args(["-master.electionTimeout=1s", "-master.volumeSizeLimitMB=1024", "-volume.max=64"]);
        weed.args(["-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]);
        weed.args(["-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"]);
        let mut sockets = Vec::new();
        let mut listen = |part: &str| {
            let (http, grpc) = (port::free()?, port::free()?);
            weed.args([format!("-{part}.port={http}"), format!("-{part}.port.grpc={grpc}")]);
            sockets.push(PathBuf::from(format!("/tmp/seaweedfs-{part}-grpc-{grpc}.sock")));
            anyhow::Ok(format!("127.0.0.1:{http}"))
        };
        let (_, _, filer, s3) = (listen("master")?, listen("volume")?, listen("filer")?, listen("s3")?);
        let server = Self { process: Process::start(weed, &log_in(dir))?, s3, filer, sockets };
        once_started(&server.process, || {
            let (status, _) = http::request(&server.s3, "GET", "/", &[])?;
            ensure!(status == 403, "a request without a signature got status {status}");
            let (status, body) = http::request(&server.filer, "POST", &format!("/buckets/{BUCKET}/"), &[])?;
            ensure!(status == 201, "the bucket was not created: {status} {body}");
            Ok(())
        })?;
        Ok(server)
    }

    /// Returns the `host:port` of the S3 API.
    pub fn address(&self) -> &str {
        &self.s3
    }

    /// Returns Ottla's own keys for the bucket behind `address`, which may be that of a proxy.
    pub fn keys(address: &str) -> Keys {
        vec![
            ("ottla.remote.storage.url", format!("s3://{BUCKET}/cluster")),
            ("ottla.remote.storage.options.endpoint", format!("http://{address}")),
            ("ottla.remote.storage.options.region", "us-east-1".to_owned()),
            ("ottla.remote.storage.options.access.key.id", ACCESS_KEY.to_owned()),
            ("ottla.remote.storage.options.secret.access.key", Self::SECRET.to_owned()),
        ]
    }

    /// Does the same as [`SeaweedFs::keys`], with the keys of Aiven's plugin.
    pub fn plugin_keys(address: &str) -> Keys {
        vec![
            ("remote.log.storage.manager.class.name", super::plugin::CLASS.to_owned()),
            ("rsm.config.chunk.size", "262144".to_owned()),
            ("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage".to_owned()),
            ("rsm.config.storage.s3.bucket.name", BUCKET.to_owned()),
            ("rsm.config.storage.s3.endpoint.url", format!("http://{address}")),
            ("rsm.config.storage.s3.region", "us-east-1".to_owned()),
            ("rsm.config.storage.s3.path.style.access.enabled", "true".to_owned()),
            ("rsm.config.storage.aws.access.key.id", ACCESS_KEY.to_owned()),
            ("rsm.config.storage.aws.secret.access.key", Self::SECRET.to_owned()),
        ]
    }
}

impl Store for SeaweedFs {
    fn objects(&self) -> Result<Objects> {
        let root = format!("/buckets/{BUCKET}");
        let (mut objects, mut folders) = (Objects::new(), vec![root.clone()]);
        while let Some(folder) = folders.pop() {
            let target = format!("{folder}/?limit=100000");
            let (status, body) = http::request(&self.filer, "GET", &target, &[("Accept", "application/json")])?;
            // The server removes a folder with its last object.
            if status == 404 && folder != root {
                continue;
            }
            let listing: Value = serde_json::from_str(&body).with_context(|| format!("{folder}: {status} {body}"))?;
            for entry in listing.get("Entries").and_then(Value::as_array).into_iter().flatten() {
                let number = |name| entry.get(name).and_then(Value::as_u64).with_context(|| format!("no {name}"));
                let path = entry.get("FullPath").and_then(Value::as_str).context("no FullPath")?;
                if number("Mode")? & IS_FOLDER == 0 {
                    objects.insert(path.trim_start_matches(&format!("{root}/")).to_owned(), number("FileSize")?);
                } else {
                    folders.push(path.to_owned());
                }
            }
        }
        Ok(objects)
    }
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        self.process.kill();
        // Ignore errors: a server that failed to start has no sockets.
        self.sockets.iter().for_each(|socket| drop(std::fs::remove_file(socket)));
    }
}
