//! Reads an Avro schema from JSON (`Schema.Parser`).

use std::collections::BTreeSet;

use indexmap::{IndexMap, IndexSet};

use super::name::check_identifier;
use super::{Body, Definition, Field, Name, PRIMITIVES, Properties, Schema, Type, defaults};
use crate::json::{self, Dialect, Json};
use crate::limits::Budget;
use crate::{Dependency, Origin, Result, malformed};

const TYPE_KEYS: &[&str] =
    &["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"];
const FIELD_KEYS: &[&str] = &["name", "type", "doc", "default", "order", "aliases"];

pub fn parse(text: &str, dependencies: &[Dependency<'_>], origin: Origin, budget: &Budget) -> Result<Schema> {
    let mut parser = Parser { names: IndexMap::new(), origin: Origin::Stored, is_imported: true, budget };
    for dependency in dependencies {
        parser.document(dependency.text).map_err(|error| error.within(dependency.name))?;
    }
    (parser.origin, parser.is_imported) = (origin, false);
    let root = parser.document(text)?;
    let mut definitions = Vec::new();
    for (name, state) in parser.names {
        let State::Defined(definition) = state else {
            return Err(malformed!("the type '{}' is defined neither in the schema nor in a reference", name.full));
        };
        definitions.push(*definition);
    }
    if origin == Origin::New {
        defaults::check(&definitions, budget)?;
    }
    Ok(Schema { root, definitions })
}

/// How much the parser has seen of a named type. A name may be used before its definition.
enum State {
    Used,
    Begun,
    Defined(Box<Definition>),
}

struct Parser<'a> {
    names: IndexMap<Name, State>,
    origin: Origin,
    is_imported: bool,
    budget: &'a Budget,
}

impl Parser<'_> {
    fn document(&mut self, text: &str) -> Result<Type> {
        self.any_type(&json::parse(text, Dialect::Avro, self.budget)?, "")
    }

    fn any_type(&mut self, json: &Json, namespace: &str) -> Result<Type> {
        let keyword = match json {
            Json::String(name) => name,
            Json::Array(branches) => return self.union(branches, namespace),
            Json::Object(_) => string(json, "type")?,
            _ => return Err(malformed!("{} is not a type", json.to_text())),
        };
        if let Some(primitive) = PRIMITIVES.into_iter().find(|name| *name == keyword) {
            return Ok(Type::Primitive(primitive, properties(json, TYPE_KEYS)));
        }
        let mut inner = |key| self.any_type(member(json, key)?, namespace).map(Box::new);
        match keyword {
            _ if json.as_str().is_some() => self.reference(keyword, namespace),
            "array" => Ok(Type::Array(inner("items")?, properties(json, TYPE_KEYS))),
            "map" => Ok(Type::Map(inner("values")?, properties(json, TYPE_KEYS))),
            "record" | "error" | "enum" | "fixed" => self.definition(json, keyword, namespace),
            _ => self.reference(keyword, namespace),
        }
    }

    fn union(&mut self, items: &[Json], namespace: &str) -> Result<Type> {
        let (mut branches, mut seen) = (Vec::new(), BTreeSet::new());
        for item in items {
            let branch = self.any_type(item, namespace)?;
            let name = match branch {
                Type::Union(_) => return Err(malformed!("a union cannot contain a union")),
                Type::Named(index) => self.names.keys()[index].full.clone(),
                _ => branch.keyword().to_owned(),
            };
            if !seen.insert(name) {
                return Err(malformed!("a union has a second branch of the type {}", item.to_text()));
            }
            branches.push(branch);
        }
        Ok(Type::Union(branches))
    }

    fn reference(&mut self, name: &str, namespace: &str) -> Result<Type> {
        self.budget.text(namespace)?;
        if self.origin == Origin::New && name.starts_with('.') {
            return Err(malformed!("the type '{name}' must not start with a dot"));
        }
        let qualified = Name::new(name, namespace);
        // Other namespaces can refer to a type without a namespace once that type's definition is complete. Older
        // releases of Avro also allowed such a reference from inside the definition. A stored schema may rely on that,
        // so we allow it in stored schemas.
        for (candidate, may_be_open) in [(&qualified, true), (&Name::new(name, ""), self.origin == Origin::Stored)] {
            match self.names.get_full(candidate) {
                Some((index, _, State::Defined(_))) => return Ok(Type::Named(index)),
                Some((index, _, State::Begun)) if may_be_open => return Ok(Type::Named(index)),
                _ => {}
            }
        }
        Ok(Type::Named(self.names.insert_full(qualified, State::Used).0))
    }

    fn identifier(&self, name: &str) -> Result<()> {
        if self.origin == Origin::New { check_identifier(name) } else { Ok(()) }
    }

    fn name(&self, name: &str, namespace: &str) -> Result<Name> {
        self.budget.spend(namespace.len())?;
        Ok(Name::new(name, namespace))
    }

    fn definition(&mut self, json: &Json, keyword: &str, namespace: &str) -> Result<Type> {
        let name = self.name(string(json, "name")?, json.get_str("namespace").unwrap_or(namespace))?;
        name.full.split('.').try_for_each(|part| self.identifier(part))?;
        if PRIMITIVES.contains(&name.full.as_str()) {
            return Err(malformed!("a {keyword} cannot be named '{}'", name.full));
        }
        let (index, before) = self.names.insert_full(name.clone(), State::Begun);
        let mut properties = properties(json, TYPE_KEYS);
        properties.retain(|(key, _)| keyword != "enum" || key != "default");
        let body = match keyword {
            "enum" => self.enumeration(json),
            "fixed" => fixed(json),
            _ => self.record(json, keyword == "error", name.namespace()),
        };
        let body = body.map_err(|error| error.within(&name.full))?;
        // Allow a record to be defined twice, because two referenced schemas may each contain a copy of it.
        let may_repeat = self.is_imported || !matches!(&body, Body::Record { fields, .. } if !fields.is_empty());
        self.names[index] = State::Defined(match before {
            None | Some(State::Used) => {
                let (doc, aliases) = (doc(json), self.type_aliases(json, &name)?);
                Box::new(Definition { name, doc, aliases, properties, body, is_imported: self.is_imported })
            }
            Some(State::Defined(first))
                if may_repeat && is_same(&first.body, &body) && first.properties == properties =>
            {
                first
            }
            Some(_) => return Err(malformed!("the type '{}' is defined twice", name.full)),
        });
        Ok(Type::Named(index))
    }

    fn type_aliases(&self, json: &Json, name: &Name) -> Result<IndexSet<Name>> {
        let mut names = IndexSet::new();
        for alias in aliases(json)? {
            let alias = self.name(alias.trim_start_matches('.'), name.namespace())?;
            self.identifier(alias.simple())?;
            names.insert(alias);
        }
        Ok(names)
    }

    fn enumeration(&self, json: &Json) -> Result<Body> {
        let mut symbols = IndexSet::new();
        for symbol in strings(json, "symbols")? {
            self.identifier(symbol)?;
            if !symbols.insert(symbol.to_owned()) {
                return Err(malformed!("the symbol '{symbol}' is listed twice"));
            }
        }
        match json.get_str("default") {
            Some(default) if self.origin == Origin::New && !symbols.contains(default) => {
                Err(malformed!("the default '{default}' is not among the symbols"))
            }
            default => Ok(Body::Enum { symbols, default: default.map(str::to_owned) }),
        }
    }

    fn record(&mut self, json: &Json, is_error: bool, namespace: &str) -> Result<Body> {
        let mut fields = IndexMap::new();
        for json in member(json, "fields")?.as_array().ok_or_else(|| malformed!("'fields' must be an array"))? {
            let name = string(json, "name")?;
            self.identifier(name)?;
            let field = self.field(json, namespace).map_err(|error| error.within(name))?;
            if fields.insert(name.to_owned(), field).is_some() {
                return Err(malformed!("the field '{name}' is defined twice"));
            }
        }
        Ok(Body::Record { fields, is_error })
    }

    fn field(&mut self, json: &Json, namespace: &str) -> Result<Field> {
        let of = self.any_type(member(json, "type")?, namespace)?;
        let order = if json.get("order").is_some() { string(json, "order")? } else { "ascending" };
        let order = match order.to_ascii_lowercase().as_str() {
            "ascending" => None,
            "descending" => Some("descending"),
            "ignore" => Some("ignore"),
            _ => return Err(malformed!("the order '{order}' is not ascending, descending or ignore")),
        };
        let default = json.get("default").map(|value| defaults::read(&of, value));
        let aliases = aliases(json)?.into_iter().map(str::to_owned).collect();
        Ok(Field { of, doc: doc(json), default, order, aliases, properties: properties(json, FIELD_KEYS) })
    }
}

/// Compares two definitions, including the order of their fields or symbols. `==` ignores that order.
fn is_same(first: &Body, second: &Body) -> bool {
    match (first, second) {
        (Body::Record { fields: a, .. }, Body::Record { fields: b, .. }) => a.iter().eq(b),
        (Body::Enum { symbols: a, .. }, Body::Enum { symbols: b, .. }) => a.iter().eq(b),
        _ => first == second,
    }
}

fn fixed(json: &Json) -> Result<Body> {
    match member(json, "size")?.as_number() {
        Some(size @ 0..) => Ok(Body::Fixed { size }),
        _ => Err(malformed!("'size' must be a number of bytes")),
    }
}

fn member<'a>(json: &'a Json, key: &str) -> Result<&'a Json> {
    json.get(key).ok_or_else(|| malformed!("'{key}' is missing"))
}

fn string<'a>(json: &'a Json, key: &str) -> Result<&'a str> {
    member(json, key)?.as_str().ok_or_else(|| malformed!("'{key}' must be a string"))
}

fn strings<'a>(json: &'a Json, key: &str) -> Result<Vec<&'a str>> {
    member(json, key)?.as_strings().ok_or_else(|| malformed!("'{key}' must be an array of strings"))
}

fn aliases(json: &Json) -> Result<Vec<&str>> {
    if json.get("aliases").is_some() { strings(json, "aliases") } else { Ok(Vec::new()) }
}

fn doc(json: &Json) -> Option<String> {
    json.get_str("doc").map(str::to_owned)
}

fn properties(json: &Json, reserved: &[&str]) -> Properties {
    let others = json.as_object().into_iter().flatten().filter(|(key, _)| !reserved.contains(&key.as_str()));
    others.map(|(key, value)| (key.clone(), value.clone())).collect()
}
