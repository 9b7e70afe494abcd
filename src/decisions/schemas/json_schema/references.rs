//! Finds the target of a `$ref` in a schema and its dependencies.

use std::collections::BTreeMap;
use std::ptr;
use std::rc::Rc;

use super::uri::{join, split_fragment};
use crate::Result;
use crate::json::Json;
use crate::limits::Budget;

/// What a subschema inherits from the schemas that enclose it.
#[derive(Clone)]
struct Scope<'a> {
    base: Rc<str>,
    /// The closest schema with an `$id`.
    resource: &'a Json,
    document: &'a Json,
    /// True from draft 2019-09 on.
    is_modern: bool,
}

/// An index of the possible targets of a `$ref`. Subschemas are identified by their addresses in memory, which differ
/// from run to run. No result depends on the order of those addresses.
pub struct References<'a> {
    scopes: BTreeMap<*const Json, Scope<'a>>,
    resources: BTreeMap<String, &'a Json>,
    anchors: BTreeMap<(*const Json, String), &'a Json>,
    budget: &'a Budget,
}

impl<'a> References<'a> {
    pub fn new(root: &'a Json, dependencies: &'a [(&str, Json)], budget: &'a Budget) -> Result<Self> {
        let mut all = Self { scopes: BTreeMap::new(), resources: BTreeMap::new(), anchors: BTreeMap::new(), budget };
        all.index(root, Scope { base: "".into(), resource: root, document: root, is_modern: false })?;
        let (root_base, is_modern) = (split_fragment(id(root)).0, all.is_modern(root));
        for (name, document) in dependencies {
            budget.spend(root_base.len())?;
            let name = split_fragment(name).0;
            let base = join(root_base, name);
            all.index(document, Scope { base: base.as_str().into(), resource: document, document, is_modern })?;
            all.resources.extend([(base, document), (join("", name), document)]);
        }
        Ok(all)
    }

    fn index(&mut self, json: &'a Json, mut scope: Scope<'a>) -> Result<()> {
        for item in json.as_array().unwrap_or_default() {
            self.index(item, scope.clone())?;
        }
        let Some(members) = json.as_object() else { return Ok(()) };
        if let Some(draft) = json.get_str("$schema") {
            scope.is_modern = draft.contains("/draft/20");
        }
        let (uri, fragment) = split_fragment(id(json));
        if !uri.is_empty() {
            self.budget.spend(scope.base.len())?;
            let base = join(&scope.base, uri);
            (scope.base, scope.resource) = (base.as_str().into(), json);
            self.resources.entry(base).or_insert(json);
        }
        for anchor in [Some(fragment), json.get_str("$anchor"), json.get_str("$dynamicAnchor")].into_iter().flatten() {
            self.anchors.entry((scope.resource, anchor.to_owned())).or_insert(json);
        }
        for (key, value) in members {
            match (key.as_str(), value) {
                ("enum" | "const" | "default" | "examples", _) => self.index_value(value, &scope),
                (
                    "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies" | "dependentSchemas",
                    Json::Object(named),
                ) => named.values().try_for_each(|schema| self.index(schema, scope.clone()))?,
                _ => self.index(value, scope.clone())?,
            }
        }
        self.scopes.insert(json, scope);
        Ok(())
    }

    /// Indexes a JSON value that is data and not a schema, such as the value of `default`. Any `$id` in it is ignored.
    /// We still record how to resolve a `$ref` inside its objects, because they may be schemas after all. For example,
    /// in `{"unknownKeyword": {"default": {...}}}`, `default` may just be the name of a subschema.
    fn index_value(&mut self, json: &'a Json, scope: &Scope<'a>) {
        match json {
            Json::Array(items) => items.iter().for_each(|item| self.index_value(item, scope)),
            Json::Object(members) => {
                members.values().for_each(|member| self.index_value(member, scope));
                self.scopes.insert(json, scope.clone());
            }
            _ => {}
        }
    }

    pub fn is_modern(&self, json: &Json) -> bool {
        self.scopes.get(&ptr::from_ref(json)).is_some_and(|scope| scope.is_modern)
    }

    pub fn resolve(&self, from: &Json, reference: &str) -> Result<Option<&'a Json>> {
        let Some(scope) = self.scopes.get(&ptr::from_ref(from)) else { return Ok(None) };
        let (uri, fragment) = split_fragment(reference);
        // Resolve the `$ref` as the standard says, and then try a fallback that real schemas need. A `$ref` without a
        // URI, such as `#/definitions/a`, falls back to the top of the document. The standard starts at the nearest
        // `$id`, but schema generators give every subschema an `$id` and still write pointers from the top. A `$ref`
        // with a URI falls back to ignoring the base URI, because clients name a dependency exactly as the `$ref`
        // spells it.
        let candidates = if uri.is_empty() {
            [Some(scope.resource), Some(scope.document)]
        } else {
            self.budget.spend(scope.base.len())?;
            [&*scope.base, ""].map(|base| self.resources.get(&join(base, uri)).copied())
        };
        let fragment = percent_encoding::percent_decode_str(fragment).decode_utf8_lossy().into_owned();
        let anchor = |resource: &Json| self.anchors.get(&(ptr::from_ref(resource), fragment.clone())).copied();
        Ok(candidates.into_iter().flatten().find_map(|json| pointer(json, &fragment).or_else(|| anchor(json))))
    }
}

fn id(json: &Json) -> &str {
    json.get_str("$id").or(json.get_str("id")).unwrap_or_default()
}

/// Follows a JSON pointer (RFC 6901).
fn pointer<'a>(mut json: &'a Json, pointer: &str) -> Option<&'a Json> {
    if pointer.is_empty() {
        return Some(json);
    }
    for token in pointer.strip_prefix('/')?.split('/') {
        json = match json {
            Json::Array(items) => items.get(token.parse::<usize>().ok()?)?,
            _ => json.get(&token.replace("~1", "/").replace("~0", "~"))?,
        };
    }
    Some(json)
}
