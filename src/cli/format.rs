//! `ottla format`: formats the log directories of a node, as `kafka-storage format` does.

use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use broker::FormatOptions;
use config::NodeConfig;
use metadata::MetadataVersion;
use security::add_scram::{self, NewUser};

use crate::args::Format;
use crate::{Failure, container, serve};

/// Formats all log directories in the configuration.
pub fn format(args: Format) -> Result<(), Failure> {
    let config = serve::read(Some(&args.config), &[])?;
    container::leave_root(&config).map_err(Failure::InvalidUsage)?;
    let cluster_id = match args.cluster_id.as_str() {
        "random" => host::random::uuid().to_string(),
        id => id.to_owned(),
    };
    let mut features = Vec::new();
    for feature in &args.feature {
        let parsed = feature.split_once('=').and_then(|(name, level)| Some((name.to_owned(), level.parse().ok()?)));
        features.push(parsed.ok_or_else(|| {
            Failure::InvalidUsage(anyhow!("invalid feature {feature:?}: expected NAME=LEVEL, such as kraft.version=1"))
        })?);
    }
    if let Some(version) = args.release_version {
        if features.iter().any(|(name, _)| name == MetadataVersion::FEATURE) {
            return Err(Failure::InvalidUsage(anyhow!(
                "use --release-version or --feature metadata.version, not both"
            )));
        }
        features.push((MetadataVersion::FEATURE.to_owned(), version.0));
    }
    let mut users = Vec::new();
    for argument in &args.add_scram {
        let salt = host::random::bytes::<16>().to_vec();
        let user = add_scram::parse(argument, salt.into());
        users.push(user.map_err(|reason| Failure::InvalidUsage(anyhow!("--add-scram: {reason}")))?);
    }
    check_not_empty(&config, &cluster_id, &users).map_err(Failure::InvalidUsage)?;
    let (standalone, ignore_formatted) = (args.standalone, args.ignore_formatted);
    let options =
        FormatOptions { standalone, initial_controllers: args.initial_controllers, ignore_formatted, features, users };
    let messages = broker::format(&config, &cluster_id, options).context("formatting failed")?;
    for line in messages {
        serve::print_ready(&line);
    }
    Ok(())
}

/// Refuses an empty cluster id, user name or password, which usually comes from a failed `$(...)` in a script. If the
/// node is already formatted, empty values are accepted, because a script may pass them at every start.
fn check_not_empty(config: &NodeConfig, cluster_id: &str, users: &[NewUser]) -> anyhow::Result<()> {
    let is_formatted = |dir: &String| host::fs::exists(Path::new(dir).join("meta.properties"));
    if is_formatted(&config.metadata_log_dir) {
        return Ok(());
    }
    // If some directory is formatted, the id is compared with that directory's id later.
    let is_new_id = !config.log_dirs.iter().any(is_formatted);
    ensure!(!is_new_id || !cluster_id.trim().is_empty(), "--cluster-id is empty");
    for user in users {
        ensure!(!user.name.is_empty(), "--add-scram: the name is empty");
        ensure!(!user.has_empty_password(), "--add-scram: the password of {} is empty", user.name);
    }
    Ok(())
}
