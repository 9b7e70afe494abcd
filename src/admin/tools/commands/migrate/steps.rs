//! Works out the next step of a migration from the roles of the nodes.

use super::finding::Finding;

/// `metadata.version` 4.1-IV1. Apache Kafka makes a static quorum dynamic from 4.1 on.
const KAFKA_4_1: i16 = 27;

const GUIDE: &str = "see \"Combined nodes\" in docs/migrate.md";

/// How far a migration has come.
pub struct Progress {
    /// The voters that are brokers too.
    pub combined: Vec<i32>,
    /// The other voters.
    pub dedicated: Vec<i32>,
    pub are_controllers_ottla: bool,
    pub is_quorum_dynamic: bool,
    pub metadata_version: i16,
}

impl Progress {
    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if !self.are_controllers_ottla {
            findings
                .push(Finding::note("monitoring", "Ottla has no JMX: scrape `ottla serve --metrics` with Prometheus"));
            if !self.combined.is_empty() {
                let message = "all controllers must move at once, so the partitions of those that are brokers too are \
                               unavailable meanwhile, unless temporary controllers take over first";
                findings.push(Finding::note("combined nodes", message));
            }
        }
        findings.extend(self.next_step().map(|step| Finding::note("next step", step)));
        findings
    }

    fn next_step(&self) -> Option<String> {
        if self.are_controllers_ottla {
            let id = self.dedicated.first().filter(|_| self.is_quorum_dynamic)?;
            return Some(format!(
                "if controller {id} is temporary, give the brokers their controller role back, and then remove it; {GUIDE}"
            ));
        }
        let Some(id) = self.combined.first() else {
            return Some(
                "swap each broker that still runs Kafka; then stop all controllers, and start them with Ottla"
                    .to_owned(),
            );
        };
        let step = if !self.is_quorum_dynamic && self.metadata_version < KAFKA_4_1 {
            "move all combined nodes at once; one at a time needs Apache Kafka 4.1 or newer".to_owned()
        } else if !self.is_quorum_dynamic {
            "run `ottla cluster features upgrade --feature kraft.version=1`, which cannot be undone".to_owned()
        } else if self.dedicated.len() < self.combined.len().min(3) {
            "add temporary controllers that run Apache Kafka".to_owned()
        } else {
            format!(
                "run `ottla cluster quorum remove-controller {id}`, and restart that node with Ottla as only a broker"
            )
        };
        Some(format!("{step}; {GUIDE}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_leads_to_the_next() {
        let says = |progress: &Progress, words: &str| progress.next_step().unwrap().contains(words);
        let mut progress = Progress {
            combined: vec![1, 2, 3],
            dedicated: Vec::new(),
            are_controllers_ottla: false,
            is_quorum_dynamic: false,
            metadata_version: 21,
        };
        assert!(says(&progress, "4.1 or newer"));
        progress.metadata_version = KAFKA_4_1;
        assert!(says(&progress, "kraft.version=1"));
        progress.is_quorum_dynamic = true;
        assert!(says(&progress, "add temporary"));
        progress.dedicated.push(9);
        assert!(says(&progress, "add temporary"));
        progress.dedicated.extend([7, 8]);
        assert!(says(&progress, "remove-controller 1"));
        progress.combined.clear();
        assert!(says(&progress, "stop all controllers"));
        progress.are_controllers_ottla = true;
        assert!(says(&progress, "role back"));
        progress.dedicated.clear();
        assert!(progress.findings().is_empty());
    }
}
