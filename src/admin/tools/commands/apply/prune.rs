//! What `--prune` may delete.

use config::topic_rule::TopicRule;
use model::acl::{Acl, PatternType, ResourceType};
use regex::Regex;

use crate::queries::configs::Resource;
use crate::queries::quota::Entity;

/// The options of `ottla apply` for deleting.
#[derive(Debug, clap::Args)]
pub struct Prune {
    /// Also deletes resources of these kinds that are not in the files.
    ///
    /// Each file must end with the line `...`, which proves that the file is not truncated.
    #[arg(long, value_name = "KIND,...", value_delimiter = ',')]
    prune: Vec<Kind>,
    /// Limits --prune to names that match one of these patterns, such as 'billing-*'.
    #[arg(long, value_name = "PATTERN,...", value_delimiter = ',', requires = "prune", value_parser = crate::queries::patterns::compile)]
    scope: Vec<Regex>,
    /// Keeps --prune from deleting the changelog and repartition topics that Kafka Streams creates by itself.
    #[arg(long, requires = "prune")]
    keep_streams_topics: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    Topics,
    Configs,
    Acls,
    Quotas,
    Rules,
}

impl Prune {
    pub fn is_empty(&self) -> bool {
        self.prune.is_empty()
    }

    pub fn has(&self, kind: Kind) -> bool {
        self.prune.contains(&kind)
    }

    /// Returns true if `--prune` may delete a resource of this kind and name. `name` is `None` for a resource that the
    /// whole cluster shares, such as the broker defaults. Such a resource is never pruned if `--scope` is given.
    fn covers(&self, kind: Kind, name: Option<&str>) -> bool {
        let is_in_scope = name.is_some_and(|name| self.scope.iter().any(|pattern| pattern.is_match(name)));
        self.has(kind) && (self.scope.is_empty() || is_in_scope)
    }

    pub fn covers_topic(&self, name: &str) -> bool {
        let is_kept = name.starts_with('_') || (self.keep_streams_topics && is_of_streams(name));
        !is_kept && self.covers(Kind::Topics, Some(name))
    }

    pub fn covers_configs(&self, resource: &Resource) -> bool {
        let is_shared = *resource == Resource::broker_defaults();
        self.covers(Kind::Configs, if is_shared { None } else { Some(&resource.name) })
    }

    /// An ACL is in the scope if every name that it applies to is.
    pub fn covers_acl(&self, acl: &Acl) -> bool {
        if acl.resource_type == ResourceType::Cluster {
            return self.covers(Kind::Acls, None);
        }
        // A prefixed or wildcard ACL also applies to longer names, so `--scope` must match those too. For example, the
        // scope `orders*` covers an ACL for the prefix `orders`, but the scope `orders` does not. To test this, append
        // 256 characters to the name.
        let longer = format!("{}{}", acl.resource_name, "\0".repeat(256));
        let has_longer_names = acl.pattern_type == PatternType::Prefixed || acl.resource_name == model::acl::WILDCARD;
        self.covers(Kind::Acls, Some(&acl.resource_name))
            && (!has_longer_names || self.covers(Kind::Acls, Some(&longer)))
    }

    /// A rule is in the scope if its name and all its topic patterns are.
    pub fn covers_rule(&self, name: &str, text: &str) -> bool {
        let topics = TopicRule::parse(text).map_or_else(|_| vec!["*".to_owned()], |rule| rule.topics);
        self.covers(Kind::Rules, Some(name)) && topics.iter().all(|topic| self.covers(Kind::Rules, Some(topic)))
    }

    /// Returns true if `--prune` may delete the quotas of `entity`. `--scope` is matched against the entity's user or,
    /// if it has no user, against its client id or IP address.
    pub fn covers_quota(&self, entity: &Entity) -> bool {
        self.covers(Kind::Quotas, entity.first().and_then(|part| part.name.as_deref()))
    }
}

pub fn is_of_streams(topic: &str) -> bool {
    topic.ends_with("-changelog") || config::topic_rule::is_repartition_topic(topic)
}
