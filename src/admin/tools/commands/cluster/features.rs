//! `ottla cluster features` (`FeatureCommand`).

use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::UpdateFeaturesRequest;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use metadata::MetadataVersion;
use metadata::features::{KRAFT_VERSION, SUPPORTED};
use serde::Serialize;
use sorting::Order as _;

use crate::frame::error::{self, ToolError};
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, Table};
use crate::frame::units;
use crate::queries::features::{level_name, read};

/// The commands of `ottla cluster features`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists the features with their levels.
    List,
    /// Raises feature levels. Nodes that do not support the new levels cannot join the cluster afterwards.
    Upgrade(ChangeArgs),
    /// Lowers feature levels.
    Downgrade {
        #[command(flatten)]
        change: ChangeArgs,
        /// Permits a downgrade that loses metadata.
        #[arg(long)]
        r#unsafe: bool,
    },
}

/// The options of `upgrade` and `downgrade`.
#[derive(Debug, clap::Args)]
#[group(id = "levels", required = true, multiple = true, args = ["metadata", "feature", "release_version"])]
pub struct ChangeArgs {
    /// The metadata version, such as 4.1 or 4.1-IV0.
    #[arg(long, value_name = "VERSION")]
    metadata: Option<MetadataVersion>,
    /// The level of a feature other than the metadata version; 0 disables it. May be repeated.
    #[arg(long, short, value_name = "NAME=LEVEL", value_parser = units::key_value)]
    feature: Vec<(String, String)>,
    /// Sets all features to their default levels in the given Apache Kafka release, such as 4.1.
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["metadata", "feature"])]
    release_version: Option<MetadataVersion>,
    /// Only checks whether the levels could be changed.
    #[arg(long)]
    dry_run: bool,
}

/// The type of a change (`FeatureUpdate.UpgradeType`).
#[derive(Clone, Copy, Debug)]
enum UpgradeType {
    Upgrade = 1,
    SafeDowngrade = 2,
    UnsafeDowngrade = 3,
}

impl Command {
    /// Runs the command.
    pub async fn run(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List => list(cluster).await,
            Self::Upgrade(args) => change(cluster, &args, UpgradeType::Upgrade).await,
            Self::Downgrade { change: args, r#unsafe: false } => {
                change(cluster, &args, UpgradeType::SafeDowngrade).await
            }
            Self::Downgrade { change: args, r#unsafe: true } => {
                change(cluster, &args, UpgradeType::UnsafeDowngrade).await
            }
        }
    }
}

/// The output of `ottla cluster features list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FeatureList {
    features: Vec<ListedFeature>,
}

/// A feature.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ListedFeature {
    name: String,
    /// The finalized, cluster-wide level; 0 if the feature is disabled.
    level: i16,
    /// The lowest level that the broker supports.
    min_supported: i16,
    /// The highest level that the broker supports.
    max_supported: i16,
}

async fn list(cluster: &mut Cluster) -> Result<Report, ToolError> {
    let response = read(cluster).await?;
    let level = |name: &str| {
        let finalized = response.finalized_features.iter().find(|feature| &*feature.name == name);
        finalized.map_or(0, |feature| feature.max_version_level)
    };
    let features = response.supported_features.iter().map(|feature| ListedFeature {
        name: feature.name.to_string(),
        level: level(&feature.name),
        min_supported: feature.min_version,
        max_supported: feature.max_version,
    });
    let mut features: Vec<ListedFeature> = features.collect();
    features.order_by(|a, b| a.name.cmp(&b.name));
    let mut table = Table::new(["FEATURE", "LEVEL", "SUPPORTED"]);
    for feature in &features {
        let text = |level| level_name(&feature.name, level);
        let supported = format!("{} to {}", text(feature.min_supported), text(feature.max_supported));
        table.row([feature.name.clone(), text(feature.level), supported]);
    }
    Ok(Report::new(table.to_string(), &FeatureList { features }))
}

async fn change(cluster: &mut Cluster, args: &ChangeArgs, kind: UpgradeType) -> Result<Report, ToolError> {
    let levels = levels(args)?;
    let update = |(name, level): &(String, i16)| {
        FeatureUpdateKey::default()
            .with_feature(string(name))
            .with_max_version_level(*level)
            .with_upgrade_type(kind as i8)
    };
    let request = UpdateFeaturesRequest::default()
        .with_timeout_ms(cluster.timeout_ms())
        .with_feature_updates(levels.iter().map(update).collect())
        .with_validate_only(args.dry_run);
    let response = cluster.call(&request).await?;
    // The update is atomic, so check only the top-level error, which applies to all features.
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut changes = Changes::new(args.dry_run);
    for (name, level) in &levels {
        changes.add(format!("{name} {}", level_name(name, *level)), Ok(()));
    }
    Ok(changes.report("set"))
}

fn levels(args: &ChangeArgs) -> Result<Vec<(String, i16)>, ToolError> {
    let mut levels = Vec::new();
    if let Some(version) = args.metadata.or(args.release_version) {
        levels.push((MetadataVersion::FEATURE.to_owned(), version.0));
    }
    if let Some(release) = args.release_version {
        // Skip `kraft.version`: its level depends on whether the quorum is static or dynamic, not just on the release.
        for feature in SUPPORTED.iter().filter(|f| ![MetadataVersion::FEATURE, KRAFT_VERSION].contains(&f.name)) {
            levels.push((feature.name.to_owned(), feature.default_at(release)));
        }
    }
    for (name, level) in &args.feature {
        let invalid = |_| ToolError::Usage(format!("--feature {name}={level}: the level must be a number"));
        levels.push((name.clone(), level.parse().map_err(invalid)?));
    }
    Ok(levels)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_selects_its_default_feature_levels() {
        let release_version = "4.1".parse().ok();
        let args = ChangeArgs { metadata: None, feature: Vec::new(), release_version, dry_run: false };
        let levels = levels(&args).unwrap();
        let text: Vec<String> = levels.iter().map(|(name, level)| format!("{name}={level}")).collect();
        let expected = "metadata.version=27 eligible.leader.replicas.version=1 group.version=1 share.version=0 \
                        streams.version=0 transaction.version=2";
        assert_eq!(text.join(" "), expected);
    }
}
