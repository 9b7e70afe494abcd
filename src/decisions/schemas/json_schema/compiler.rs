//! Turns a JSON Schema document into nodes. Subschemas are put on a work list instead of being compiled recursively, so
//! that a long chain of them cannot overflow the stack.

use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

use sorting::Collect as _;

use super::references::References;
use super::scalars::{Number, Size, Text, canonical};
use super::{ANYTHING, Array, Id, Node, Object, Schema};
use crate::json::{self, Dialect, Json};
use crate::limits::{Budget, deeper};
use crate::{Dependency, MAX_DEPTH, Origin, Result, malformed};

/// Keywords whose subschemas must be valid, but are not compared.
const NOT_COMPARED: [&str; 7] =
    ["if", "then", "else", "contains", "propertyNames", "unevaluatedProperties", "unevaluatedItems"];

pub fn compile(document: &Json, dependencies: &[Dependency<'_>], origin: Origin, budget: &Budget) -> Result<Schema> {
    let mut documents = Vec::new();
    for &Dependency { name, text } in dependencies {
        documents.push((name, json::parse(text, Dialect::JsonSchema, budget).map_err(|error| error.within(name))?));
    }
    let references = References::new(document, &documents, budget)?;
    let nodes = vec![Node::Anything];
    let mut compiler = Compiler { references, nodes, ids: BTreeMap::new(), waiting: Vec::new(), origin, budget };
    let root = compiler.schema("#", document);
    while let Some((id, key, json)) = compiler.waiting.pop() {
        compiler.nodes[id] = compiler.node(json).map_err(|error| error.within(key))?;
    }
    shorten_chains(&mut compiler.nodes)?;
    Ok(Schema { nodes: compiler.nodes, root })
}

/// Makes every reference point at a node that is not a reference.
fn shorten_chains(nodes: &mut [Node]) -> Result<()> {
    for start in 0..nodes.len() {
        let Node::Ref(mut target) = nodes[start] else { continue };
        let mut chain = vec![start];
        while let Node::Ref(next) = nodes[target] {
            if chain.contains(&target) {
                return Err(malformed!("a $ref leads to nothing but itself"));
            }
            deeper(chain.len(), MAX_DEPTH)?;
            chain.push(target);
            target = next;
        }
        for id in chain {
            nodes[id] = Node::Ref(target);
        }
    }
    Ok(())
}

/// Returns the value of a keyword if it is present; fails if `read` does not accept it.
pub fn keyword<'a, T>(json: &'a Json, key: &str, read: fn(&'a Json) -> Option<T>) -> Result<Option<T>> {
    let Some(value) = json.get(key) else { return Ok(None) };
    read(value).map(Some).ok_or_else(|| malformed!("'{key}' cannot be {}", value.to_text()))
}

/// Returns the type that a keyword constrains. A schema without `type` is taken to be of that type.
fn implied_type(key: &str) -> Option<&'static str> {
    match key {
        "properties" | "patternProperties" | "additionalProperties" | "required" | "minProperties" => Some("object"),
        "maxProperties" | "dependencies" | "dependentRequired" | "dependentSchemas" => Some("object"),
        "items" | "prefixItems" | "additionalItems" | "minItems" | "maxItems" | "uniqueItems" => Some("array"),
        "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "multipleOf" => Some("number"),
        "minLength" | "maxLength" | "pattern" => Some("string"),
        _ => None,
    }
}

struct Compiler<'a> {
    references: References<'a>,
    nodes: Vec<Node>,
    ids: BTreeMap<*const Json, Id>,
    /// The subschemas that have an id but no node yet, each with the key that it stands under.
    waiting: Vec<(Id, &'a str, &'a Json)>,
    origin: Origin,
    budget: &'a Budget,
}

impl<'a> Compiler<'a> {
    fn schema(&mut self, key: &'a str, json: &'a Json) -> Id {
        *self.ids.entry(ptr::from_ref(json)).or_insert_with(|| {
            self.waiting.push((self.nodes.len(), key, json));
            self.nodes.push(Node::Anything);
            self.nodes.len() - 1
        })
    }

    fn member(&mut self, json: &'a Json, key: &'a str) -> Id {
        json.get(key).map_or(ANYTHING, |value| self.schema(key, value))
    }

    fn list(&mut self, json: &'a Json, key: &'a str) -> Result<Option<Vec<Id>>> {
        let Some(items) = keyword(json, key, Json::as_array)? else { return Ok(None) };
        Ok(Some(items.iter().map(|item| self.schema(key, item)).collect()))
    }

    fn combine(&mut self, mut parts: Vec<Node>, combination: fn(Vec<Id>) -> Node) -> Node {
        if parts.len() <= 1 {
            return parts.pop().unwrap_or(Node::Anything);
        }
        let first = self.nodes.len();
        self.nodes.append(&mut parts);
        combination((first..self.nodes.len()).collect())
    }

    fn node(&mut self, json: &'a Json) -> Result<Node> {
        self.budget.node()?;
        let members = match json {
            Json::Bool(true) => return Ok(Node::Anything),
            Json::Bool(false) => return Ok(Node::Nothing),
            Json::Object(members) => members,
            _ => return Err(malformed!("a schema must be an object or a boolean, not {}", json.to_text())),
        };
        let mut parts = Vec::new();
        for key in ["$ref", "$recursiveRef", "$dynamicRef"] {
            let Some(uri) = keyword(json, key, Json::as_str)? else { continue };
            let reference = self.reference(json, uri)?;
            // Up to draft 7, the keywords beside a `$ref` mean nothing.
            if key == "$ref" && !self.references.is_modern(json) {
                return Ok(reference);
            }
            parts.push(reference);
        }
        match keyword(json, "type", |names| names.as_str().map(|name| vec![name]).or(names.as_strings()))? {
            Some(names) => {
                let choices = self.types(json, names.collect_set())?;
                parts.push(self.combine(choices, Node::AnyOf));
            }
            None => parts.extend(self.types(json, members.keys().filter_map(|key| implied_type(key)).collect_set())?),
        }
        if let Some(values) = keyword(json, "enum", Json::as_array)? {
            parts.push(Node::Enum(values.iter().map(|value| canonical(value, self.budget)).collect::<Result<_>>()?));
        }
        if let Some(value) = json.get("const") {
            parts.push(Node::Const(canonical(value, self.budget)?));
        }
        if let Some(schema) = json.get("not") {
            parts.push(Node::Not(self.schema("not", schema)));
        }
        for (key, combination) in [("allOf", Node::AllOf as fn(_) -> _), ("anyOf", Node::AnyOf), ("oneOf", Node::OneOf)]
        {
            if let Some(ids) = self.list(json, key)? {
                parts.push(if let [only] = ids[..] { Node::Ref(only) } else { combination(ids) });
            }
        }
        for key in NOT_COMPARED {
            self.member(json, key);
        }
        Ok(self.combine(parts, Node::AllOf))
    }

    fn reference(&mut self, json: &'a Json, uri: &'a str) -> Result<Node> {
        let is_metaschema = uri.starts_with("http://json-schema.org/") || uri.starts_with("https://json-schema.org/");
        match self.references.resolve(json, uri)? {
            Some(target) => Ok(Node::Ref(self.schema(uri, target))),
            None if is_metaschema || self.origin == Origin::Stored => Ok(Node::Unresolved(uri.to_owned())),
            None => Err(malformed!("the $ref '{uri}' is neither in the schema nor in a reference")),
        }
    }

    fn types(&mut self, json: &'a Json, names: BTreeSet<&str>) -> Result<Vec<Node>> {
        let mut nodes = Vec::new();
        for name in names {
            nodes.push(match name {
                "null" => Node::Null,
                "boolean" => Node::Boolean,
                "integer" | "number" => Node::Number(Box::new(Number::read(json, name == "integer")?)),
                "string" => Node::String(Box::new(Text::read(json)?)),
                "array" => Node::Array(Box::new(self.array(json)?)),
                "object" => Node::Object(Box::new(self.object(json)?)),
                _ => return Err(malformed!("'{name}' is not a type")),
            });
        }
        Ok(nodes)
    }

    fn array(&mut self, json: &'a Json) -> Result<Array> {
        let is_old_tuple = matches!(json.get("items"), Some(Json::Array(_)));
        let (tuple_key, rest_key) = if is_old_tuple { ("items", "additionalItems") } else { ("prefixItems", "items") };
        let rest = self.member(json, rest_key);
        let (items, tuple, after_tuple) = match self.list(json, tuple_key)? {
            Some(tuple) => (ANYTHING, tuple, rest),
            None => (rest, Vec::new(), ANYTHING),
        };
        let is_unique = keyword(json, "uniqueItems", Json::as_bool)? == Some(true);
        Ok(Array { items, tuple, after_tuple, size: Size::read(json, "Items")?, is_unique })
    }

    fn object(&mut self, json: &'a Json) -> Result<Object> {
        let entries = |key| keyword(json, key, Json::as_object).map(|members| members.into_iter().flatten());
        let additional = self.member(json, "additionalProperties");
        let mut object = Object { additional, size: Size::read(json, "Properties")?, ..Object::default() };
        object.required.extend(keyword(json, "required", Json::as_strings)?.into_iter().flatten().map(str::to_owned));
        for (name, schema) in entries("properties")? {
            object.properties.insert(name.clone(), self.schema(name, schema));
            if schema.get("default").is_some() {
                object.with_default.insert(name.clone());
            }
        }
        for (pattern, schema) in entries("patternProperties")? {
            object.patterns.insert(pattern.clone(), self.schema(pattern, schema));
        }
        for key in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, value) in entries(key)? {
                let Some(others) = value.as_strings() else {
                    object.dependent_schemas.insert(name.clone(), self.schema(name, value));
                    continue;
                };
                for other in others {
                    self.budget.text(name)?;
                    object.dependent_names.insert((name.clone(), other.to_owned()));
                }
            }
        }
        Ok(object)
    }
}
