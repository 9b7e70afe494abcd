//! The list of all system checks. A check exists only as a member of a part of `cargo x test --all`.

use anyhow::Result;
use checks::SystemPart;

use super::*;

/// Returns the checks of a part, in all tiers.
pub fn entries(part: SystemPart, options: &Options) -> Result<Vec<Entry>> {
    let subjects = match part {
        SystemPart::Protocol => {
            vec![
                protocol::differential::entries(),
                resources::start::entries(),
                resources::idle::entries(),
                protocol::message_formats::entries(),
                libraries::kcat::entries(),
                resources::quotas::entries(),
                protocol::outcomes::entries(),
            ]
        }
        SystemPart::Directories => vec![deployment::directory::entries(options), resilience::mirrors::entries()],
        SystemPart::Tools => vec![
            operations::tool_scripts::entries(),
            operations::metrics::entries(),
            security::company_login::entries(),
            operations::questions::entries(),
            operations::busy::entries(),
            operations::console::entries(),
            security::tokens::entries(),
            security::secure_cluster::entries(),
            security::kerberos::entries(options),
            security::node_logins::entries(options),
            operations::command_line::entries(),
            operations::health::entries(),
            operations::replica_verification::entries(),
        ],
        SystemPart::Clusters => {
            vec![
                resilience::replication::entries(),
                deployment::migration::entries(),
                resources::open_files::entries(),
                resources::memory::entries(),
                storage::stalls::entries(),
                storage::full_disks::entries(),
                operations::hot_broker::entries(),
            ]
        }
        SystemPart::Applications => {
            vec![
                storage::compaction::entries(),
                workloads::groups::entries(),
                workloads::queues::entries(),
                workloads::applications::entries(),
            ]
        }
        SystemPart::Defaults => vec![workloads::applications::defaults::entries()],
        SystemPart::Suites | SystemPart::Librdkafka | SystemPart::LibrdkafkaVariants => {
            vec![libraries::suites::entries(part)?]
        }
        SystemPart::Clients => vec![libraries::clients::entries(options), libraries::serializers::entries()],
        // The other parts judge only Ottla.
        _ if options.against != Kind::Ottla => Vec::new(),
        SystemPart::Crashes => vec![resilience::faults::entries(resilience::faults::CRASHES)],
        SystemPart::Power => vec![resilience::faults::entries(resilience::faults::POWER_CUTS)],
        SystemPart::Hostile => {
            vec![resilience::faults::entries(resilience::faults::HOSTILE), resources::inflating::entries()]
        }
        SystemPart::Upgrades => vec![deployment::releases::entries(), resilience::backups::entries()],
        SystemPart::Containers => vec![
            deployment::containers::entries(),
            vec![deployment::installation::with_the_chart()],
            operations::manual::entries(),
        ],
        SystemPart::InstallCargo => vec![vec![deployment::installation::with_cargo()]],
        SystemPart::InstallPackages => vec![vec![deployment::installation::from_packages()]],
        SystemPart::Tiers => vec![storage::tiered_storage::entries()],
    };
    Ok(subjects.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use checks::options::Suite;
    use clap::Parser;

    use super::*;
    use crate::Judge;

    #[test]
    fn every_part_has_checks_and_no_name_occurs_twice() {
        let Judge::Suite(Suite::Compat(options)) = Judge::parse_from(["judge", "compat", "--all"]) else { panic!() };
        let mut parts = BTreeMap::new();
        for part in SystemPart::all() {
            let entries = entries(part, &options).unwrap();
            assert!(!entries.is_empty(), "{part:?}");
            for entry in entries {
                assert_eq!(parts.insert(entry.name.clone(), part), None, "{} is also in {part:?}", entry.name);
            }
        }
    }
}
