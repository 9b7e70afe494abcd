//! The file of `ottla apply`.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use model::acl::{Acl, AclPermissionType, CLUSTER, PatternType, ResourceType, WILDCARD};

use super::keys;
use super::yaml::{self, Invalid, Node};
use crate::acl::arguments;
use crate::configs::Resource;
use crate::quota::{Entity, EntityPart};
use crate::{topic, units};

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

/// What a file asks for.
#[derive(Debug, Default)]
pub struct File {
    /// The topics, the groups and the broker defaults.
    pub resources: BTreeMap<Resource, Declared>,
    /// The ACLs, each with its line.
    pub acls: BTreeMap<Acl, usize>,
    /// The line and the limits of each entity.
    pub quotas: BTreeMap<Entity, (usize, BTreeMap<String, f64>)>,
    /// True if the file ends with `...`, so it is not cut off.
    pub has_end_marker: bool,
    /// The last line, if it may end in the middle of a value.
    pub unfinished_line: Option<usize>,
    /// The line on which the last entry starts, if the last section is a list.
    pub last_entry: Option<usize>,
}

/// A resource of the file. Only a topic has partitions and replicas.
#[derive(Debug, Default)]
pub struct Declared {
    pub line: usize,
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    /// The line and the value of each key.
    pub configs: BTreeMap<String, (usize, String)>,
}

impl File {
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let mut contents = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim_end());
        let mut file = Self {
            has_end_marker: contents.rfind(|line| !line.is_empty()) == Some("..."),
            unfinished_line: (!text.ends_with(['\n', '}', ']', '"', '\''])).then(|| text.lines().count()),
            ..Self::default()
        };
        if file.has_end_marker {
            file.unfinished_line = None;
        }
        for (section, node) in yaml::parse(text)?.entries()? {
            file.last_entry = node.list().unwrap_or_default().last().map(|entry| entry.line);
            match section.as_str() {
                "topics" => node.list()?.iter().try_for_each(|entry| file.add_topic(entry))?,
                "groups" => node.list()?.iter().try_for_each(|entry| file.add_group(entry))?,
                "acls" => node.list()?.iter().try_for_each(|entry| file.add_acls(entry))?,
                "quotas" => node.list()?.iter().try_for_each(|entry| file.add_quotas(entry))?,
                "broker_defaults" if node.entries()?.is_empty() => {}
                "broker_defaults" => _ = file.declare(Resource::broker_defaults(), node, Some(node))?,
                extension if extension.starts_with("x-") => {}
                _ => {
                    let known = "topics, groups, broker_defaults, acls, quotas";
                    return node.invalid(format!("unknown key {section:?}; the keys here are {known}"));
                }
            }
        }
        Ok(file)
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
            return entry.invalid(format!("{resource} is already on line {}", first.line));
        }
        let mut declared = Declared { line: entry.line, ..Declared::default() };
        for (key, node) in configs.map(Node::entries).transpose()?.unwrap_or_default() {
            if keys::is_secret(&resource, key) {
                return node.invalid(format!("{key} is a secret, which cannot be compared: use `ottla config set`"));
            }
            let value = units::config_value(key, &node.texts()?.join(",")).or_else(|error| node.invalid(error))?;
            declared.configs.insert(key.clone(), (node.line, value));
        }
        Ok(self.resources.entry(resource).or_insert(declared))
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
        let names = BTreeSet::from_iter(operations.texts()?);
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
            self.acls.insert(acl, entry.line);
        }
        Ok(())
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
        match self.quotas.insert(entity, (entry.line, limits)) {
            Some((first, _)) => entry.invalid(format!("these clients already have quotas on line {first}")),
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

/// Returns the only one of `choices` whose key the entry has, with its value.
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
            ("topics:\n---\nacls:", "line 2: a second document"),
            ("broker_defaults:\n  log.retention.ms:\n", "line 2: the value is missing"),
            ("broker_defaults:\n  listener.name.a.plain.sasl.jaas.config: hunter2", "is a secret"),
            ("acls:\n- {principal: User:a, topic: t}", "line 2: the entry needs exactly one of allow, deny"),
            ("acls:\n- {principal: User:a, cluster: false, allow: All}", "line 2: the value must be true"),
            ("acls:\n- {principal: User:a, topic: “*”, deny: All}", "line 2: a typographic quote"),
            ("quotas:\n- limits: {producer_byte_rate: 1}", "line 2: a quota needs"),
        ] {
            let error = File::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{text}: {error}");
        }
    }

    #[test]
    fn no_part_of_a_file_passes_for_the_whole() {
        let text = "topics:\n- name: a...\n# ...\n- name: |\n    ...\n- name: c\n...";
        assert!(File::parse(text).unwrap().has_end_marker);
        for end in 0..text.len() {
            assert!(!File::parse(&text[..end]).is_ok_and(|file| file.has_end_marker), "{end}");
        }
    }
}
