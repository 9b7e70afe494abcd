//! Generates the matrix of clients and scenarios in `docs/compatibility.md`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Result, ensure};

use super::table::{CLIENTS, NOT_YET, SCENARIOS, UNREADABLE, UNSUPPORTED, unsupported_reason};

/// Results of the checks by client and scenario. True means passed.
pub type Outcomes = BTreeMap<(&'static str, &'static str), bool>;

/// Returns the matrix as a Markdown table with one row per client.
///
/// # Errors
/// A cell has no result because its check was not run.
pub fn markdown(date: &str, outcomes: &Outcomes) -> Result<String> {
    let mut out = format!(
        "As of {date}. [What each scenario does](../compat-tests/clients/README.md). The checks also verify the \
         records on the broker and the group's assignments.\n\n| client |"
    );
    for scenario in SCENARIOS {
        write!(out, " {scenario} |")?;
    }
    out.push_str("\n|---|");
    out.push_str(&":---:|".repeat(SCENARIOS.len()));
    let mut missing = Vec::new();
    for client in CLIENTS {
        write!(out, "\n| {} |", client.version)?;
        for scenario in SCENARIOS {
            let cell = match outcomes.get(&(client.name, *scenario)) {
                _ if unsupported_reason(client.name, scenario).is_some() => "-",
                _ if NOT_YET.iter().any(|(it, _)| it == scenario) => "not yet",
                Some(true) => "yes",
                Some(false) => "**no**",
                None => {
                    missing.push(format!("client {} {scenario}", client.name));
                    ""
                }
            };
            write!(out, " {cell} |")?;
        }
    }
    ensure!(missing.is_empty(), "the page needs the whole matrix, but this run left out {}", missing.join(", "));
    out.push_str("\n\nA dash means that the client does not support the scenario:\n\n");
    for client in CLIENTS {
        let reasons = UNSUPPORTED.iter().filter(|(name, _, _)| *name == client.name);
        let reasons: Vec<String> = reasons.map(|(_, scenario, reason)| format!("{scenario}: {reason}")).collect();
        if !reasons.is_empty() {
            writeln!(out, "- {}: {}", client.version, reasons.join("; "))?;
        }
    }
    out.push_str(
        "\nIn `history`, each client reads [the topics of an old cluster](../compat-tests/clients/README.md#history). \
         These clients skip some topics, which they cannot read on Apache Kafka either:\n\n",
    );
    for client in CLIENTS {
        for (_, topics, reason) in UNREADABLE.iter().filter(|(name, _, _)| *name == client.name) {
            writeln!(out, "- {} skips `{}`: {reason}", client.version, topics.join("` and `"))?;
        }
    }
    for (scenario, reason) in NOT_YET {
        writeln!(out, "\nNot yet: {scenario} ({reason}).")?;
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_result_is_an_error() {
        let mut outcomes = Outcomes::new();
        for client in CLIENTS {
            outcomes.extend(SCENARIOS.iter().map(|scenario| ((client.name, *scenario), true)));
        }
        outcomes.insert(("sarama", "keys"), false);
        let text = markdown("2026-01-02", &outcomes).unwrap();
        let row = text.lines().find(|line| line.starts_with("| sarama")).unwrap();
        assert_eq!(row.matches("**no**").count(), 1, "{row}");
        outcomes.remove(&("sarama", "keys"));
        assert!(markdown("2026-01-02", &outcomes).unwrap_err().to_string().ends_with("left out client sarama keys"));
    }
}
