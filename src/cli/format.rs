//! `ottla format`: formats the log directories of a node, as `kafka-storage format` does.

use anyhow::{Context, anyhow};
use broker::FormatOptions;
use metadata::MetadataVersion;
use security::add_scram;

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
    let (standalone, ignore_formatted) = (args.standalone, args.ignore_formatted);
    let options =
        FormatOptions { standalone, initial_controllers: args.initial_controllers, ignore_formatted, features, users };
    let messages = broker::format(&config, &cluster_id, options).context("formatting failed")?;
    for line in messages {
        serve::print_ready(&line);
    }
    Ok(())
}
