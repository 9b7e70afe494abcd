//! The content that a schema id stands for, and the versions of subjects, which use that content.

use std::fmt;
use std::sync::OnceLock;

use md5::{Digest, Md5};
use serde_json::{Value, json};
use sorting::Collect as _;

use crate::{Code, Object, Result, Subject};

/// The property that Confluent's registry gives a version that was registered with a number.
pub(crate) const VERSION_PROPERTY: &str = "confluent:version";

/// The lists of a rule set.
const RULE_LISTS: [&str; 3] = ["migrationRules", "domainRules", "encodingRules"];

/// The maximum size of metadata, a rule set or a config. It is small, because each later version may inherit a copy.
const MAX_OBJECT_BYTES: usize = 64 << 10;

pub(crate) fn check_size(what: &str, object: &Object) -> Result<()> {
    match serde_json::to_vec(object) {
        Ok(json) if json.len() <= MAX_OBJECT_BYTES => Ok(()),
        _ => Err(Code::TooLarge.with(format!("{what} may have {MAX_OBJECT_BYTES} bytes"))),
    }
}

/// The MD5 digest of a [`Content`]. Unlike an id, it identifies the content across all contexts and registries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Guid(pub u128);

impl Guid {
    pub(crate) fn of_text(text: &str) -> Self {
        Self(u128::from_be_bytes(Md5::digest(text).into()))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let guid = Self(u128::from_str_radix(&text.replace('-', ""), 16).ok()?);
        guid.to_string().eq_ignore_ascii_case(text).then_some(guid)
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", self.0);
        write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}

/// A reference from one schema to another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// The type name, import path or URL by which the schema refers to the other one.
    pub name: String,
    /// The subject of the other schema, relative to the context of the referring schema.
    pub subject: String,
    /// The version of the other schema.
    pub version: i32,
}

/// A schema, with everything else that determines its identity: references, metadata and rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// `schemaType`. A stored schema may have a type that we do not know.
    pub format: String,
    /// The schema.
    pub text: String,
    /// The schemas that it uses.
    pub references: Vec<Reference>,
    pub(crate) metadata: Option<Object>,
    pub(crate) rules: Option<Object>,
}

impl Content {
    /// Reads the content from the members of a request or a record, and removes those members.
    pub(crate) fn take(members: &mut Object) -> Result<Self> {
        let mut take = |name: &str| members.remove(name).unwrap_or_default();
        let text = |value: Value, name: &str| match value {
            Value::Null => Ok(None),
            Value::String(text) => Ok(Some(text).filter(|text| !text.is_empty())),
            _ => Err(Code::BadRequest.with(format!("{name} must be a string"))),
        };
        Ok(Self {
            format: text(take("schemaType"), "schemaType")?.unwrap_or_else(|| "AVRO".to_owned()),
            text: text(take("schema"), "schema")?.unwrap_or_default(),
            references: references(&take("references"))
                .ok_or_else(|| Code::InvalidSchema.with("each reference needs a name, a subject and a version"))?,
            metadata: metadata(&take("metadata"))?,
            rules: rule_set(&take("ruleSet"))?,
        })
    }

    pub(crate) fn write(&self, members: &mut Object) {
        members.insert("schemaType".into(), self.format.as_str().into());
        members.insert("schema".into(), self.text.as_str().into());
        if !self.references.is_empty() {
            let one = |it: &Reference| json!({"name": it.name, "subject": it.subject, "version": it.version});
            members.insert("references".into(), self.references.iter().map(one).collect());
        }
        for (name, value) in [("metadata", &self.metadata), ("ruleSet", &self.rules)] {
            members.extend(value.clone().map(|value| (name.to_owned(), value.into())));
        }
    }

    pub(crate) fn guid(&self) -> Guid {
        let mut md5 = Md5::new_with_prefix(&self.text);
        for reference in &self.references {
            md5.update(&reference.name);
            md5.update(&reference.subject);
            md5.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = &self.metadata {
            md5.update([1]);
            for part in ["tags", "properties", "sensitive"].into_iter().filter_map(|name| metadata.get(name)) {
                digest(&mut md5, part);
            }
        }
        if let Some(rules) = &self.rules {
            md5.update([2]);
            digest(&mut md5, &rules.clone().into());
        }
        Guid(u128::from_be_bytes(md5.finalize().into()))
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.get("properties")?.get(name)?.as_str()
    }

    /// Sets or removes the property that ties the content to one version number.
    pub(crate) fn set_version_property(&mut self, number: Option<i32>) {
        if let Some(number) = number {
            let property = json!({"properties": {VERSION_PROPERTY: number.to_string()}});
            self.metadata = merged(self.metadata.take(), property.as_object().cloned());
        } else if self.property(VERSION_PROPERTY).is_some() {
            self.metadata = Some(without_version(self.metadata.as_ref())).filter(|rest| !rest.is_empty());
        }
    }
}

/// Returns metadata without [`VERSION_PROPERTY`].
pub(crate) fn without_version(metadata: Option<&Object>) -> Object {
    let mut metadata = metadata.cloned().unwrap_or_default();
    if let Some(Value::Object(properties)) = metadata.get_mut("properties") {
        properties.remove(VERSION_PROPERTY);
    }
    metadata.retain(|_, part| !is_blank(part));
    metadata
}

fn digest(md5: &mut Md5, value: &Value) {
    match value {
        Value::String(text) => md5.update(text),
        Value::Array(items) => items.iter().for_each(|item| digest(md5, item)),
        Value::Object(members) => {
            let mut sorted = Vec::from_iter(members);
            sorted.sort_by_key(|(name, _)| *name);
            for (name, member) in sorted {
                md5.update(name);
                digest(md5, member);
            }
        }
        other => md5.update(other.to_string()),
    }
}

/// Reads a number, which clients also send as a string.
pub(crate) fn int(value: &Value) -> Option<i32> {
    match value {
        Value::String(text) => text.parse().ok(),
        other => other.as_i64()?.try_into().ok(),
    }
}

fn references(value: &Value) -> Option<Vec<Reference>> {
    let one = |it: &Value| {
        let (name, subject) = (it["name"].as_str()?.to_owned(), it["subject"].as_str()?.to_owned());
        Some(Reference { name, subject, version: int(&it["version"])? })
    };
    if value.is_null() { Some(Vec::new()) } else { value.as_array()?.iter().map(one).collect() }
}

fn is_blank(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Object::is_empty)
}

fn scalar(value: &Value) -> Option<Value> {
    match value {
        Value::String(_) => Some(value.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string().into()),
        _ => None,
    }
}

fn set(value: &Value) -> Option<Value> {
    let texts: Option<std::collections::BTreeSet<&str>> = value.as_array()?.iter().map(Value::as_str).collect();
    Some(texts?.into_iter().collect())
}

fn map(value: &Value, read: fn(&Value) -> Option<Value>) -> Option<Value> {
    value.as_object()?.iter().map(|(name, member)| Some((name.as_str(), read(member)?))).collect()
}

/// Reads metadata into a form that is the same for all of its spellings.
pub(crate) fn metadata(value: &Value) -> Result<Option<Object>> {
    let invalid =
        || Code::BadRequest.with("metadata has tags (lists by path), properties (strings) and sensitive (a list)");
    if value.is_null() {
        return Ok(None);
    }
    let mut read = Object::new();
    for (name, part) in value.as_object().ok_or_else(invalid)?.iter().filter(|(_, part)| !is_blank(part)) {
        let part = match name.as_str() {
            "tags" => map(part, set),
            "properties" => map(part, scalar),
            "sensitive" => set(part),
            _ => continue,
        };
        read.insert(name.clone(), part.ok_or_else(invalid)?);
    }
    Ok(Some(read))
}

/// Reads a rule set and normalizes its JSON, as [`metadata`] does. Rules are run by clients, so we check only that each
/// has a name.
pub(crate) fn rule_set(value: &Value) -> Result<Option<Object>> {
    let invalid = || Code::InvalidRules.with("a rule set has lists of rules, each with a name");
    if value.is_null() {
        return Ok(None);
    }
    let mut read = value.as_object().ok_or_else(invalid)?.clone();
    read.retain(|_, part| !is_blank(part));
    for (_, list) in read.iter_mut().filter(|(name, _)| RULE_LISTS.contains(&name.as_str())) {
        for rule in list.as_array_mut().ok_or_else(invalid)? {
            rule.get("name").and_then(Value::as_str).ok_or_else(invalid)?;
            let rule = rule.as_object_mut().ok_or_else(invalid)?;
            rule.retain(|_, member| !is_blank(member));
            rule.entry("disabled").or_insert(false.into());
        }
    }
    Ok(Some(read))
}

/// Merges two sets of metadata or two rule sets. A tag, property or rule in `above` replaces the one with the same name
/// in `below`.
pub(crate) fn merged(below: Option<Object>, above: Option<Object>) -> Option<Object> {
    let Some(mut below) = below else { return above };
    for (name, part) in above.into_iter().flatten() {
        match (below.entry(name).or_insert(Value::Null), part) {
            (Value::Object(old), Value::Object(new)) => old.extend(new),
            (Value::Array(old), Value::Array(new)) => {
                let name = |item: &Value| item.get("name").unwrap_or(item).to_string();
                let replaced = new.iter().map(name).collect_set();
                old.retain(|item| !replaced.contains(&name(item)));
                old.extend(new);
                // This sorts a list of names. Rules are objects, so they all compare as equal and keep their order.
                old.sort_by(|one, other| one.as_str().cmp(&other.as_str()));
            }
            (old, new) => *old = new,
        }
    }
    Some(below)
}

/// A version of a subject.
#[derive(Clone, Debug)]
pub struct Version {
    /// The subject.
    pub subject: Subject,
    /// The number within the subject.
    pub number: i32,
    /// The id within the subject's context.
    pub id: i32,
    /// The guid of `content`.
    pub guid: Guid,
    /// The schema.
    pub content: Content,
    /// True after a soft delete.
    pub is_deleted: bool,
    /// The time of the record.
    pub(crate) timestamp: i64,
    /// The members of the record that this release does not know.
    pub(crate) unknown: Object,
    /// The digests of [`schemas::Schema::stored_forms`], the texts by which the schema is found. They are computed on
    /// first use.
    pub(crate) forms: OnceLock<Vec<Guid>>,
}

impl Version {
    pub(crate) fn new(subject: Subject, number: i32, id: i32, content: Content) -> Self {
        let (guid, unknown, forms) = (content.guid(), Object::new(), OnceLock::new());
        Self { subject, number, id, guid, content, is_deleted: false, timestamp: 0, unknown, forms }
    }

    /// Returns the JSON members of a record or an answer, except those listed in `without`.
    pub(crate) fn members(&self, without: &[&str]) -> Object {
        let all: [(&str, Value); 6] = [
            ("subject", self.subject.as_str().into()),
            ("version", self.number.into()),
            ("id", self.id.into()),
            ("guid", self.guid.to_string().into()),
            ("ts", self.timestamp.into()),
            ("deleted", self.is_deleted.into()),
        ];
        let wanted = all.into_iter().filter(|(name, _)| !without.contains(name));
        let mut members = wanted.map(|(name, value)| (name.to_owned(), value)).collect();
        self.content.write(&mut members);
        members
    }
}
