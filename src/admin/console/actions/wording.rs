//! Rewords the messages of commands for a page, which has fields where a command line has options.

/// What a command says, and what a page says instead. The entries are applied in this order.
const PHRASES: [(&str, &str); 26] = [
    ("or use --force", "or tick “Remove unread records” below a preview"),
    (" --resource-pattern-type prefixed", " and tick “Also all names that start with this one”"),
    ("write --topic ", "write topic:"),
    ("write --group ", "write group:"),
    ("write --transactional-id ", "write transactional-id:"),
    ("write --delegation-token ", "write delegation-token:"),
    ("write --user-principal ", "write user:"),
    (": see --member-of", ", which apply if the user's token names the group"),
    ("`--throttle ", "`a throttle of "),
    ("the argument '", "'"),
    ("'--allow-principal <PRINCIPAL>'", "“Principal”"),
    ("'<PRINCIPAL>'", "“Principal”"),
    ("'<OPERATION>'", "“Operation”"),
    ("'<RESOURCE>'", "“Resource”"),
    ("'--config <KEY=VALUE>'", "“Other configurations”"),
    ("'[KEY=VALUE]...'", "“Value”"),
    ("'--to-datetime <TIME>'", "“Time, offset or number”"),
    ("'[TOPIC[:PARTITION,...]]...'", "“Topic”"),
    ("'--throttle <BYTES>'", "“Throttle”"),
    ("'--replication-factor <NUMBER>'", "“Replicas of each partition”"),
    ("'--user <USER>'", "“User”"),
    ("'--user-defaults'", "“Each user without a quota”"),
    ("'--client <CLIENT>'", "“Client id”"),
    ("'--client-defaults'", "“Each client id without a quota”"),
    ("'--ip <IP>'", "“IP address”"),
    ("'--ip-defaults'", "“Each address without a quota”"),
];

/// Returns a message with the labels of fields in place of options. The commands that it suggests stay as they are.
pub fn for_forms(message: impl ToString) -> String {
    let mut text = message.to_string();
    for (option, label) in PHRASES {
        text = text.replace(option, label);
    }
    // What is left of the quoted option `--throttle 5MiB` needs no quotes.
    match text.split_once("`a throttle of ") {
        Some((before, after)) => format!("{before}a throttle of {}", after.replacen('`', "", 1)),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_become_labels_and_suggested_commands_stay() {
        assert_eq!(for_forms("`--throttle 5MiB` is enough"), "a throttle of 5MiB is enough");
        let advice = "run `ottla partition move --throttle 5MiB`";
        assert_eq!(for_forms(advice), advice);
    }
}
