//! Counts the steps and the nesting levels that the validator may need, before it runs. The validator has no limits of
//! its own, and with `$ref` a short schema can take exponential time or overflow the stack.

use std::collections::{BTreeMap, BTreeSet};

use jsonschema::Registry;
use serde_json::Value;
use sorting::Collect as _;

use crate::schema::SchemaError;

/// The maximum number of subschemas when each `$ref` is expanded, stopping only at cycles.
const MAX_EXPANDED: usize = 200_000;
/// The maximum depth of that expansion.
const MAX_SCHEMA_DEPTH: usize = 64;
/// The maximum depth of nested subschemas during one validation.
const MAX_VALIDATION_DEPTH: usize = 320;
const MAX_PATTERNS: usize = 256;

/// The subschemas, the root first.
#[derive(Debug)]
pub struct Outline(Vec<Node>);

/// One subschema. It holds the indexes of its own subschemas, grouped by the part of a value that they may apply to.
#[derive(Debug, Default)]
struct Node {
    in_place: Vec<usize>,
    properties: BTreeMap<String, usize>,
    /// The subschemas that may apply to any item or member.
    children: Vec<usize>,
    /// How often the validator goes through the subschemas. `unevaluatedProperties` and `unevaluatedItems` each add a
    /// pass.
    passes: usize,
}

impl Outline {
    pub fn new(registry: &Registry<'_>) -> Result<Self, SchemaError> {
        let base = jsonschema::uri::from_str(super::BASE_URI).map_err(SchemaError::invalid)?;
        let (root, resolver, draft) = registry.resolver(base).lookup("#").map_err(SchemaError::invalid)?.into_inner();
        let resolver = resolver.in_subresource(draft.create_resource_ref(root)).map_err(SchemaError::invalid)?;
        let (mut found, mut indexes) = (vec![(root, resolver, draft)], [(std::ptr::from_ref(root), 0)].collect_map());
        let (mut nodes, mut patterns) = (Vec::new(), BTreeSet::new());
        while let Some((schema, resolver, draft)) = found.get(nodes.len()).cloned() {
            let mut node = Node { passes: 1, ..Node::default() };
            let mut index_of = |schema, resolver, draft| {
                *indexes.entry(std::ptr::from_ref(schema)).or_insert_with(|| {
                    found.push((schema, resolver, draft));
                    found.len() - 1
                })
            };
            for (keyword, value) in schema.as_object().into_iter().flatten() {
                match (keyword.as_str(), value) {
                    ("$ref", Value::String(uri)) => {
                        let (target, resolver, draft) =
                            resolver.lookup(uri).map_err(SchemaError::invalid)?.into_inner();
                        node.in_place.push(index_of(target, resolver, draft));
                    }
                    ("$dynamicRef" | "$recursiveRef", _) => {
                        return Err(SchemaError::Unsuitable(format!("{keyword} is not supported")));
                    }
                    ("pattern", Value::String(pattern)) => patterns.extend([pattern]),
                    ("patternProperties", Value::Object(members)) => patterns.extend(members.keys()),
                    ("unevaluatedProperties" | "unevaluatedItems", _) => node.passes += 1,
                    _ => {}
                }
                for (place, part) in subschemas(keyword, value) {
                    let draft = draft.detect(part);
                    let inner =
                        resolver.in_subresource(draft.create_resource_ref(part)).map_err(SchemaError::invalid)?;
                    let index = index_of(part, inner, draft);
                    match place {
                        Place::Same => node.in_place.push(index),
                        Place::Property(name) => _ = node.properties.insert(name.to_owned(), index),
                        Place::Child => node.children.push(index),
                    }
                }
            }
            nodes.push(node);
        }
        if patterns.len() > MAX_PATTERNS {
            return Err(SchemaError::TooLarge("it has too many patterns".into()));
        }
        let (outline, mut steps_left) = (Self(nodes), MAX_EXPANDED);
        match outline.expand(0, &mut Vec::new(), &mut steps_left) {
            Some(()) => Ok(outline),
            None => Err(SchemaError::TooLarge("with each $ref expanded, it has too many parts or levels".into())),
        }
    }

    /// Returns true if `value` can be validated within the limits.
    pub fn is_affordable(&self, value: &Value, mut max_steps: usize) -> bool {
        self.apply(0, value, MAX_VALIDATION_DEPTH, &mut max_steps).is_some()
    }

    fn expand(&self, index: usize, path: &mut Vec<usize>, steps_left: &mut usize) -> Option<()> {
        *steps_left = steps_left.checked_sub(1).filter(|_| path.len() < MAX_SCHEMA_DEPTH)?;
        if !path.contains(&index) {
            let node = &self.0[index];
            path.push(index);
            for _ in 0..node.passes {
                for part in node.in_place.iter().chain(node.properties.values()).chain(&node.children) {
                    self.expand(*part, path, steps_left)?;
                }
            }
            path.pop();
        }
        Some(())
    }

    fn apply(&self, index: usize, value: &Value, levels_left: usize, steps_left: &mut usize) -> Option<()> {
        let (node, levels_left) = (&self.0[index], levels_left.checked_sub(1)?);
        *steps_left = steps_left.checked_sub(1 + value.as_str().map_or(0, |text| text.len() / 16))?;
        for _ in 0..node.passes {
            for part in &node.in_place {
                self.apply(*part, value, levels_left, steps_left)?;
            }
            let members =
                value.as_object().into_iter().flatten().map(|(name, child)| (node.properties.get(name), child));
            for (own, child) in members.chain(value.as_array().into_iter().flatten().map(|item| (None, item))) {
                *steps_left = steps_left.checked_sub(1)?;
                for part in node.children.iter().chain(own) {
                    self.apply(*part, child, levels_left, steps_left)?;
                }
            }
        }
        Some(())
    }
}

/// What a subschema may apply to.
#[derive(Clone, Copy)]
enum Place<'a> {
    Same,
    Property(&'a str),
    Child,
}

fn subschemas<'a>(keyword: &str, value: &'a Value) -> Vec<(Place<'a>, &'a Value)> {
    let members = value.as_object().into_iter().flatten();
    let place = match keyword {
        "properties" => return members.map(|(name, part)| (Place::Property(name), part)).collect(),
        "patternProperties" => return members.map(|(_, part)| (Place::Child, part)).collect(),
        "dependencies" | "dependentSchemas" => return members.map(|(_, part)| (Place::Same, part)).collect(),
        "allOf" | "anyOf" | "oneOf" | "not" | "if" | "then" | "else" => Place::Same,
        "items" | "prefixItems" | "additionalItems" | "unevaluatedItems" | "contains" => Place::Child,
        "additionalProperties" | "unevaluatedProperties" | "propertyNames" => Place::Child,
        _ => return Vec::new(),
    };
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().map(|part| (place, part)).collect()
}
