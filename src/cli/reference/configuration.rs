//! The configuration keys.

use config::{Default, Effect, Key, Scope, Update};

use super::table;

const HEAD: &str = "# Configuration

A node reads Apache Kafka's `server.properties`. `ottla check-config FILE` checks a file without starting a node, and
`ottla config` shows and changes the dynamic keys of a running cluster.

A key is *ignored* if a node accepts it and logs that it has no effect. It is *refused* if ignoring it would drop a
restriction or endanger data. A node acts on all other keys.
";

pub(super) fn page() -> String {
    let mut out = HEAD.to_owned();
    let (own_of_topics, of_topics) = config::keys(Scope::Topic).partition(|key| config::is_own_topic_key(key.name));
    for (title, mut keys) in [
        ("Nodes", config::keys(Scope::Broker).chain(config::dynamic_only()).collect::<Vec<_>>()),
        ("Nodes: keys that Apache Kafka 4.4 lacks", config::own_keys().collect()),
        ("Topics", of_topics),
        ("Topics: keys that Apache Kafka 4.4 lacks", own_of_topics),
        ("Groups", config::keys(Scope::Group).collect()),
        ("Client metrics subscriptions", config::keys(Scope::ClientMetrics).collect()),
    ] {
        keys.sort_by_key(|key| key.name);
        out += &format!("\n## {title}\n");
        out += &table(["key", "type", "default", "dynamic", "effect", "meaning"], keys.into_iter().map(row));
    }
    out
}

fn row(key: &Key) -> [String; 6] {
    let default = match key.default {
        Default::Required => "required".to_owned(),
        Default::Null | Default::Is("") => String::new(),
        Default::Is(value) => format!("`{value}`"),
    };
    let dynamic = match key.update {
        Update::ReadOnly => "no",
        Update::PerBroker => "per broker",
        Update::ClusterWide => "per broker or cluster",
        Update::Resource => "yes",
    };
    let effect = match key.effect() {
        Effect::Applied => "acted on".to_owned(),
        Effect::Ignored(reason) => format!("ignored: {reason}"),
        Effect::Refused { reason, .. } => format!("refused: {reason}"),
    };
    [format!("`{}`", key.name), key.kind.name().to_lowercase(), default, dynamic.to_owned(), effect, key.doc.to_owned()]
}
