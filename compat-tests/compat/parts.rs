//! The list of all system checks. A check exists only as a member of a part of `cargo x test --all`.

use anyhow::Result;
use checks::SystemPart;

use super::*;

/// Returns the checks of a part, in all tiers.
pub fn entries(part: SystemPart, options: &Options) -> Result<Vec<Entry>> {
    let subjects = match part {
        SystemPart::Protocol => {
            vec![
                differential::entries(),
                start::entries(),
                idle::entries(),
                schemas::entries(),
                kcat::entries(),
                quotas::entries(),
                outcomes::entries(),
            ]
        }
        SystemPart::Directories => vec![directory::entries(options), mirrors::entries()],
        SystemPart::Tools => vec![
            scripts::entries(),
            metrics::entries(),
            company_login::entries(),
            questions::entries(),
            console::entries(),
            tokens::entries(),
            secure_cluster::entries(),
            kerberos::entries(options),
            node_logins::entries(options),
            command_line::entries(),
            health::entries(),
            replicas::entries(),
        ],
        SystemPart::Clusters => {
            vec![
                replication::entries(),
                migration::entries(),
                open_files::entries(),
                memory::entries(),
                stalls::entries(),
                full_disks::entries(),
                hot_broker::entries(),
            ]
        }
        SystemPart::Applications => {
            vec![compaction::entries(), groups::entries(), queues::entries(), applications::entries()]
        }
        SystemPart::Defaults => vec![applications::defaults::entries()],
        SystemPart::Suites | SystemPart::Librdkafka | SystemPart::LibrdkafkaVariants => vec![suites::entries(part)?],
        SystemPart::Clients => vec![clients::entries(options), serializers::entries()],
        // The other parts judge only Ottla.
        _ if options.against != Kind::Ottla => Vec::new(),
        SystemPart::Crashes => vec![faults::entries(faults::CRASHES)],
        SystemPart::Power => vec![faults::entries(faults::POWER_CUTS)],
        SystemPart::Hostile => vec![faults::entries(faults::HOSTILE), inflating::entries()],
        SystemPart::Upgrades => vec![releases::entries(), backups::entries()],
        SystemPart::Containers => vec![containers::entries(), vec![installation::with_the_chart()], manual::entries()],
        SystemPart::InstallCargo => vec![vec![installation::with_cargo()]],
        SystemPart::InstallPackages => vec![vec![installation::from_packages()]],
        SystemPart::Tiers => vec![tiers::entries()],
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
