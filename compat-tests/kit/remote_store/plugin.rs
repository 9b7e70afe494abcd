//! Aiven's plugin, with which Apache Kafka reaches a store. Only its backend for a folder is in Maven Central.

use std::process::Command;

use anyhow::Result;

use super::{Folder, Keys};
use crate::kit::cache::{cached, run};
use crate::kit::jars::Release;

/// The newest release of Apache Kafka that can load the plugin.
pub const RELEASE: Release = Release::AllTools;

pub(super) const CLASS: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";

/// Returns the keys with which both Apache Kafka and Ottla tier to `folder`. Creates the folder, and fetches the plugin
/// with Maven if it is not in the cache.
///
/// # Errors
/// Maven is missing or fails.
pub fn keys(folder: &Folder, chunk_bytes: u32) -> Result<Keys> {
    let jars = cached("tiered-storage-plugin", &[("pom.xml", include_str!("pom.xml"))], |dir| {
        let mut maven = Command::new("mvn");
        maven.args(["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=libs"]);
        run(maven, dir).map(drop)
    })?;
    std::fs::create_dir_all(&folder.0)?;
    let backend = "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage";
    Ok(vec![
        ("remote.log.storage.manager.class.name", CLASS.to_owned()),
        ("remote.log.storage.manager.class.path", format!("{}/libs/*", jars.display())),
        ("remote.log.metadata.manager.listener.name", "PLAINTEXT".to_owned()),
        ("rsm.config.chunk.size", chunk_bytes.to_string()),
        ("rsm.config.storage.backend.class", backend.to_owned()),
        ("rsm.config.storage.root", folder.0.display().to_string()),
    ])
}

/// Returns the keys that let Apache Kafka create `__remote_log_metadata` on a single node.
pub fn single_node_keys() -> Keys {
    vec![
        ("rlmm.config.remote.log.metadata.topic.replication.factor", "1".to_owned()),
        ("rlmm.config.remote.log.metadata.topic.min.isr", "1".to_owned()),
    ]
}
