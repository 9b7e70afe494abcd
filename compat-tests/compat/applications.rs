//! Runs applications that use transactions, and checks their output: every input record must take effect exactly once.

mod connect;
mod copier;
mod copies;
mod output;
mod program;
mod trogdor;
mod word_count;

use super::Entry;
use super::options::Options;

/// Returns the checks. Those that are slow or need extra libraries are included only with `--all`, or if a name filter
/// on the command line contains "application".
pub fn entries(options: &Options) -> Vec<Entry> {
    let mut entries = vec![
        Entry::isolated("application Kafka Streams under kills", word_count::run),
        Entry::isolated("application TransactionalMessageCopier under kills", copier::run),
        Entry::shared("application Trogdor", trogdor::run),
    ];
    if options.all || options.names.iter().any(|name| name.contains("application")) {
        entries.push(Entry::shared("application Kafka Connect", connect::run));
        entries.extend(copies::names().map(|name| Entry::shared(format!("application {name}"), copies::run)));
    }
    entries
}
