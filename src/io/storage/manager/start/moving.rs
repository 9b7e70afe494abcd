//! Writes the shell command that moves a metadata log to the directory where the configuration expects it.

use std::path::Path;

use config::NodeConfig;

use super::survey::Found;
use crate::dirs::METADATA_DIR;
use crate::meta_properties::FILE_NAME;

pub(super) fn command(node: &NodeConfig, from: &Path, to: &Found) -> String {
    let mut steps = Vec::new();
    if to.has_metadata_folder {
        steps.push(format!("mv {0} {0}.$(date +%s)-stray", quoted(&to.path.join(METADATA_DIR))));
    } else if to.meta().is_none() {
        steps.push(format!("mkdir -p {}", quoted(&to.path)));
    }
    steps.push(format!("mv {} {}/", quoted(&from.join(METADATA_DIR)), quoted(&to.path)));
    // A dynamic quorum knows a voter by the id of its metadata directory, so that id has to move with the log.
    if node.is_controller && node.voters.is_empty() {
        let (old, new) = (quoted(&from.join(FILE_NAME)), quoted(&to.path.join(FILE_NAME)));
        if to.meta().is_some() {
            let spare = quoted(&from.join("meta.properties.other"));
            steps.push(format!("mv {new} {spare} && mv {old} {new} && mv {spare} {old}"));
        } else {
            // Leave the old directory without an id. The next start gives it a new id.
            steps.push(format!("mv {old} {new} && grep -v ^directory.id= {new} > {old}"));
        }
    }
    steps.join(" && ")
}

/// Returns a path as one word for a shell.
pub fn quoted(path: &Path) -> String {
    shlex::try_quote(&path.to_string_lossy()).unwrap_or_default().into_owned()
}
