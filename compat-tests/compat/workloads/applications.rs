//! Runs applications that use transactions, and checks their output: every input record must take effect exactly once.

mod connect;
mod copier;
mod copies;
pub mod defaults;
mod health;
pub mod output;
mod program;
mod trogdor;
pub mod word_count;

use checks::Need;

use super::{Entry, Tier};

/// Returns the checks. Those that are slow or need extra libraries are included only with `--all`, or if a name filter
/// on the command line contains "application".
pub fn entries() -> Vec<Entry> {
    let mut entries = vec![
        Entry::isolated_with("application Kafka Streams under kills", "classic", word_count::run),
        Entry::isolated_with("application Kafka Streams in a streams group under kills", "streams", word_count::run)
            .tier(Tier::All),
        Entry::isolated("application TransactionalMessageCopier under kills", copier::run),
        Entry::shared("application Trogdor", trogdor::run),
        Entry::shared("application Kafka Connect", connect::run).tier(Tier::All),
    ];
    for (name, program) in copies::APPLICATIONS {
        let entry = Entry::shared_with(format!("application {name}"), (*name, *program), copies::run);
        entries.push(entry.tier(Tier::All).needs(&[Need::Java, Need::Kcat, Need::Python]));
    }
    entries
}
