//! The file of `ottla apply`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::str::FromStr;

use config::topic_rule::{RULE_PREFIX, TopicRule};
use model::acl::{Acl, AclPermissionType, CLUSTER, PatternType, ResourceType, WILDCARD};
use sorting::Collect as _;

use super::yaml::{self, Invalid, Node};
use super::{keys, rules};
use crate::commands::acl::arguments;
use crate::frame::error::ToolError;
use crate::frame::units;
use crate::queries::configs::Resource;
use crate::queries::quota::{Entity, EntityPart};
use crate::queries::topic;

/// The keys that name the resource of an ACL.
const ACL_RESOURCES: [(&str, ResourceType); 6] = [
    ("topic", ResourceType::Topic),
    ("group", ResourceType::Group),
    ("cluster", ResourceType::Cluster),
    ("transactional_id", ResourceType::TransactionalId),
    ("delegation_token", ResourceType::DelegationToken),
    ("user_principal", ResourceType::User),
];

/// The types of quota entities, each with the key for a name and the key for the default entity.
const ENTITIES: [(&str, &str, &str); 3] =
    [("user", "user", "user_defaults"), ("client-id", "client", "client_defaults"), ("ip", "ip", "ip_defaults")];

/// A line of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub path: Rc<PathBuf>,
    pub line: usize,
}

impl Place {
    pub fn refuse<T>(&self, reason: impl fmt::Display) -> Result<T, ToolError> {
        Err(ToolError::file(&self.path, format!("line {}: {reason}", self.line)))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} of {}", self.line, self.path.display())
    }
}

/// What all documents of all files ask for.
#[derive(Debug, Default)]
pub struct File {
    /// The only cluster to which the files may be applied.
    pub cluster_id: Option<(Place, String)>,
    /// The topics, the groups and the broker defaults.
    pub resources: BTreeMap<Resource, Declared>,
    pub acls: BTreeMap<Acl, Place>,
    /// The limits of each entity.
    pub quotas: BTreeMap<Entity, (Place, BTreeMap<String, f64>)>,
    pub rules: BTreeMap<String, (Place, TopicRule)>,
    /// True if the files are applied to a new cluster, which has no old records to lose.
    pub is_for_new_cluster: bool,
    /// The number of files.
    pub count: usize,
    /// The file that is being read.
    path: Rc<PathBuf>,
    /// The first file that may be truncated, with advice on how to fix it. A file proves that it is complete by ending
    /// with the line `...`, which must occur only once.
    unmarked: Option<(Rc<PathBuf>, &'static str)>,
    /// The last line of each file that may have been cut off in the middle of a value.
    unfinished_lines: BTreeSet<Place>,
    /// The list entries that end on one of `unfinished_lines`: the line where the entry starts, and that unfinished
    /// line.
    unfinished_entries: BTreeMap<Place, Place>,
}

/// A resource of the file. Only a topic has partitions and replicas.
#[derive(Debug, Default)]
pub struct Declared {
    pub place: Place,
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    pub configs: BTreeMap<String, (Place, String)>,
}

impl File {
    /// Adds the documents of a file.
    pub fn add(&mut self, path: &Path, text: &str) -> Result<(), Invalid> {
        self.path = Rc::new(path.to_owned());
        self.count += 1;
        let mut last_entry = None;
        for document in yaml::parse(text)? {
            for (section, node) in document.entries()? {
                last_entry = node.list().unwrap_or_default().last().map(|entry| self.place(entry));
                self.add_section(section, node)?;
            }
        }
        let contents = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim_end());
        let mut contents = contents.filter(|line| !line.is_empty());
        let has_end_marker = contents.next_back() == Some("...");
        if !has_end_marker {
            let reason = "the file may be cut off; if it is whole, end it with the line `...`, which --prune needs";
            self.unmarked.get_or_insert((self.path.clone(), reason));
        } else if contents.any(|line| line == "...") {
            let reason = "with --prune, only the last line may be `...`, or a part could pass for the whole; use `---`";
            self.unmarked.get_or_insert((self.path.clone(), reason));
        }
        if !has_end_marker && !text.ends_with(['\n', '}', ']', '"', '\'']) {
            let last_line = Place { path: self.path.clone(), line: text.lines().count() };
            self.unfinished_entries.extend(last_entry.map(|entry| (entry, last_line.clone())));
            self.unfinished_lines.insert(last_line);
        }
        Ok(())
    }

    /// Fails if a file may have been cut off between two entries.
    pub fn check_whole(&self) -> Result<(), ToolError> {
        match &self.unmarked {
            Some((path, reason)) => Err(ToolError::file(path, reason)),
            None => Ok(()),
        }
    }

    /// Fails if a file may have been cut off in the middle of the value on this line.
    pub fn check_value(&self, place: &Place) -> Result<(), ToolError> {
        if self.unfinished_lines.contains(place) {
            return place.refuse("the file may be cut off in this value; if it is whole, end it with a line break");
        }
        Ok(())
    }

    /// Fails if a file may have been cut off in the middle of the entry that starts on this line.
    pub fn check_entry(&self, place: &Place) -> Result<(), ToolError> {
        self.unfinished_entries.get(place).map_or(Ok(()), |last_line| self.check_value(last_line))
    }

    fn place(&self, node: &Node) -> Place {
        Place { path: self.path.clone(), line: node.line }
    }

    fn add_section(&mut self, section: &str, node: &Node) -> Result<(), Invalid> {
        match section {
            "cluster_id" => self.set_cluster_id(node),
            "topics" => node.list()?.iter().try_for_each(|entry| self.add_topic(entry)),
            "groups" => node.list()?.iter().try_for_each(|entry| self.add_group(entry)),
            "acls" => node.list()?.iter().try_for_each(|entry| self.add_acls(entry)),
            "quotas" => node.list()?.iter().try_for_each(|entry| self.add_quotas(entry)),
            "rules" => node.list()?.iter().try_for_each(|entry| self.add_rule(entry)),
            "broker_defaults" if node.entries()?.is_empty() => Ok(()),
            "broker_defaults" => self.configure(Resource::broker_defaults(), node, Some(node)).map(drop),
            extension if extension.starts_with("x-") => Ok(()),
            _ => {
                let known = "cluster_id, topics, groups, broker_defaults, acls, quotas, rules";
                node.invalid(format!("unknown key {section:?}; the keys here are {known}"))
            }
        }
    }

    fn set_cluster_id(&mut self, node: &Node) -> Result<(), Invalid> {
        let id = node.text()?;
        if let Some((place, first)) = &self.cluster_id
            && first != id
        {
            return node.invalid(format!("{place} names another cluster"));
        }
        self.cluster_id = Some((self.place(node), id.to_owned()));
        Ok(())
    }

    fn add_topic(&mut self, entry: &Node) -> Result<(), Invalid> {
        entry.allow_only(&["name", "partitions", "replication_factor", "configs"])?;
        let name = entry.require("name")?.text()?;
        if topic::is_internal(name) {
            return entry.invalid(format!("{name} is an internal topic, which the brokers manage"));
        }
        let topic = self.declare(Resource::topic(name), entry, entry.get("configs"))?;
        topic.partitions = entry.get("partitions").map(count).transpose()?;
        topic.replication_factor = entry.get("replication_factor").map(count).transpose()?;
        Ok(())
    }

    fn add_group(&mut self, entry: &Node) -> Result<(), Invalid> {
        entry.allow_only(&["name", "configs"])?;
        self.declare(Resource::group(entry.require("name")?.text()?), entry, Some(entry.require("configs")?))?;
        Ok(())
    }

    fn declare(&mut self, resource: Resource, entry: &Node, configs: Option<&Node>) -> Result<&mut Declared, Invalid> {
        if let Some(first) = self.resources.get(&resource) {
            return entry.invalid(format!("{resource} is already on {}", first.place));
        }
        self.configure(resource, entry, configs)
    }

    /// Adds configurations to a resource. Several documents may each have some of the broker defaults.
    fn configure(
        &mut self,
        resource: Resource,
        entry: &Node,
        configs: Option<&Node>,
    ) -> Result<&mut Declared, Invalid> {
        let place = self.place(entry);
        let declared = self.resources.entry(resource.clone()).or_insert(Declared { place, ..Declared::default() });
        for (key, node) in configs.map(Node::entries).transpose()?.unwrap_or_default() {
            if key.starts_with(RULE_PREFIX) {
                return node.invalid("a rule belongs in the section `rules`");
            }
            if keys::is_secret(&resource, key) {
                return node.invalid(format!("{key} is a secret, which cannot be compared: use `ottla config set`"));
            }
            let value = units::config_value(key, &node.texts()?.join(",")).or_else(|error| node.invalid(error))?;
            let place = Place { path: self.path.clone(), line: node.line };
            if let Some((first, _)) = declared.configs.insert(key.clone(), (place, value)) {
                return node.invalid(format!("{key} is already on {first}"));
            }
        }
        Ok(declared)
    }

    fn add_acls(&mut self, entry: &Node) -> Result<(), Invalid> {
        let resource_keys = ACL_RESOURCES.map(|(key, _)| key);
        entry.allow_only(&[&["principal", "allow", "deny", "pattern", "host"], &resource_keys[..]].concat())?;
        let (resource_type, resource) = one_of(entry, &ACL_RESOURCES)?;
        let resource_name = match resource_type {
            ResourceType::Cluster => require_true(resource).map(|()| CLUSTER)?,
            _ => resource.text()?,
        };
        let pattern_type = match entry.get("pattern") {
            Some(node) => arguments::pattern_type(node.text()?).or_else(|reason| node.invalid(reason))?,
            None => PatternType::Literal,
        };
        let permissions = [("allow", AclPermissionType::Allow), ("deny", AclPermissionType::Deny)];
        let (permission_type, operations) = one_of(entry, &permissions)?;
        let names = operations.texts()?.collect_set();
        if names.is_empty() {
            return operations.invalid("the list has no operations");
        }
        for name in names {
            let acl = Acl {
                resource_type,
                resource_name: resource_name.to_owned(),
                pattern_type,
                principal: entry.require("principal")?.text()?.to_owned(),
                host: entry.get("host").map_or(Ok(WILDCARD), Node::text)?.to_owned(),
                operation: arguments::operation(name).or_else(|why| operations.invalid(format!("{name}: {why}")))?,
                permission_type,
            };
            self.acls.insert(acl, self.place(entry));
        }
        Ok(())
    }

    fn add_rule(&mut self, entry: &Node) -> Result<(), Invalid> {
        let (name, rule) = rules::parse(entry)?;
        match self.rules.insert(name.to_owned(), (self.place(entry), rule)) {
            Some((first, _)) => entry.invalid(format!("rule {name} is already on {first}")),
            None => Ok(()),
        }
    }

    fn add_quotas(&mut self, entry: &Node) -> Result<(), Invalid> {
        let entity_keys = ENTITIES.into_iter().flat_map(|(_, named, default)| [named, default]);
        entry.allow_only(&Vec::from_iter(entity_keys.chain(["limits"])))?;
        let mut entity = Entity::new();
        for (kind, named, default) in ENTITIES {
            let name = match (entry.get(named), entry.get(default)) {
                (None, None) => continue,
                (Some(name), None) => Some(name.text()?.to_owned()),
                (None, Some(flag)) => require_true(flag).map(|()| None)?,
                (Some(_), Some(flag)) => return flag.invalid(format!("`{default}` excludes `{named}`")),
            };
            entity.push(EntityPart { kind: kind.to_owned(), name });
        }
        if entity.is_empty() {
            return entry.invalid("a quota needs `user`, `client`, `ip`, or one of them with `_defaults`");
        }
        let mut limits = BTreeMap::new();
        for (key, node) in entry.require("limits")?.entries()? {
            let value = units::quota_value(key, node.text()?).or_else(|error| node.invalid(error))?;
            if !value.is_finite() {
                return node.invalid(format!("the value of {key} is not a number"));
            }
            limits.insert(key.clone(), value);
        }
        match self.quotas.insert(entity, (self.place(entry), limits)) {
            Some((first, _)) => entry.invalid(format!("these clients already have quotas on {first}")),
            None => Ok(()),
        }
    }
}

fn count<T: FromStr + Default + PartialOrd>(node: &Node) -> Result<T, Invalid> {
    let text = node.text()?;
    match text.parse() {
        Ok(count) if count > T::default() => Ok(count),
        _ => node.invalid(format!("{text:?} is not a count from 1; without the key, the cluster's default applies")),
    }
}

fn require_true(node: &Node) -> Result<(), Invalid> {
    match node.text()?.eq_ignore_ascii_case("true") {
        true => Ok(()),
        false => node.invalid("the value must be true; otherwise leave the key out"),
    }
}

/// Finds which of the keys in `choices` the entry has. Returns the `T` that belongs to that key, and the key's value.
/// Fails if the entry has none of the keys, or several.
fn one_of<'a, T: Copy>(entry: &'a Node, choices: &[(&str, T)]) -> Result<(T, &'a Node), Invalid> {
    let mut found = choices.iter().filter_map(|(key, choice)| Some((*choice, entry.get(key)?)));
    if let (Some(only), None) = (found.next(), found.next()) {
        return Ok(only);
    }
    let keys = Vec::from_iter(choices.iter().map(|(key, _)| *key));
    entry.invalid(format!("the entry needs exactly one of {}", keys.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<File, Invalid> {
        let mut file = File::default();
        file.add(Path::new("f"), text).map(|()| file)
    }

    #[test]
    fn mistakes_are_refused_with_their_line() {
        for (text, expected) in [
            ("# nothing\n", "line 1: the file is empty"),
            ("topics:\ntopic:", "line 2: unknown key \"topic\""),
            ("topics:\n- name: a\n  partition: 3", "line 3: unknown key \"partition\""),
            ("topics:\n- name: a\n  name: b", "line 3: the key \"name\" is repeated"),
            ("topics:\n- name: a\n- name: a", "line 3: topic a is already on line 2"),
            ("topics:\n- name: a\n\0\n...", "line 3: a NUL"),
            ("topics:\n- name: !env A", "line 2: tags are not supported"),
            ("topics:\n- name: __consumer_offsets", "line 2: __consumer_offsets is an internal topic"),
            ("topics:\n- {name: a, partitions: 1.5}", "line 2: \"1.5\" is not a count"),
            ("topics: [{name: a}]\n---\ntopics: [{name: a}]", "line 3: topic a is already on line 1 of f"),
            ("cluster_id: a\n---\ncluster_id: b", "line 3: line 1 of f names another cluster"),
            ("broker_defaults: {a: 1}\n---\nbroker_defaults: {a: 2}", "line 3: a is already on line 1"),
            ("broker_defaults:\n  log.retention.ms:\n", "line 2: the value is missing"),
            ("broker_defaults:\n  listener.name.a.plain.sasl.jaas.config: hunter2", "is a secret"),
            ("acls:\n- {principal: User:a, topic: t}", "line 2: the entry needs exactly one of allow, deny"),
            ("acls:\n- {principal: User:a, cluster: false, allow: All}", "line 2: the value must be true"),
            ("acls:\n- {principal: User:a, topic: “*”, deny: All}", "line 2: a typographic quote"),
            ("rules:\n- {name: a, topics: t}", "line 2: the rule demands nothing"),
            ("rules:\n- {name: a, topics: t, protected: yes}", "line 2: \"yes\" is not true or false"),
            ("broker_defaults: {ottla.rule.a: b}", "line 1: a rule belongs in"),
            ("quotas:\n- limits: {producer_byte_rate: 1}", "line 2: a quota needs"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{text}: {error}");
        }
    }

    #[test]
    fn no_part_of_a_file_passes_for_the_whole() {
        let text = "topics:\n- name: a...\n# ...\n- name: |\n    ...\n---\ntopics:\n- name: c\n...";
        assert!(parse(text).unwrap().check_whole().is_ok());
        assert!(parse("topics: []\n...\nacls: []\n...\n").unwrap().check_whole().is_err());
        for end in 0..text.len() {
            assert!(!parse(&text[..end]).is_ok_and(|file| file.check_whole().is_ok()), "{end}");
        }
    }
}
