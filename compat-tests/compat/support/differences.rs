//! Accepted differences between the outputs of Ottla and Apache Kafka, each with its reason. Do not add entries.

/// Lines that are removed from both outputs before the comparison.
pub struct Difference {
    /// Name of the check, or a prefix of that name.
    pub check: &'static str,
    /// Regular expression that matches the lines.
    pub line: &'static str,
    #[expect(dead_code, reason = "documentation for the reader")]
    pub reason: &'static str,
}

/// The accepted differences. The goal is an empty list.
pub const DIFFERENCES: &[Difference] = &[
    Difference {
        check: "directory",
        line: r"^offset at 0: rolls:0:",
        reason: "After DeleteRecords, Apache Kafka's lookup by time stops at the first segment that is new enough. If \
                 that whole segment is below the log start offset, the lookup returns no offset until retention has \
                 removed that segment (UnifiedLog.fetchOffsetByTimestamp). Ottla returns the first readable record.",
    },
    Difference {
        check: "tools cluster",
        line: r"Topic: cr-\S+\s+Partition: \d+\s+Leader: \d\s+Replicas: \d\s+Isr: \d\s",
        reason: "After a reassignment, Apache Kafka keeps a removed replica in the ELR, though it cannot be elected.",
    },
];

/// Returns regular expressions that match the lines to ignore for a check.
pub fn ignored_lines(name: &str) -> anyhow::Result<Vec<regex::Regex>> {
    let differences = DIFFERENCES.iter().filter(|it| name.starts_with(it.check));
    Ok(differences.map(|it| regex::Regex::new(it.line)).collect::<Result<_, _>>()?)
}
