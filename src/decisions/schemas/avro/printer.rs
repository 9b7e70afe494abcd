//! Prints an Avro schema (`Schema.toString`). A named type is defined where it is first used.

use sorting::Order as _;

use super::{Body, Definition, Field, Properties, Schema, Type};
use crate::json::{Json, Writer};
use crate::limits::{check_size, deeper};
use crate::{MAX_DEPTH, MAX_TOTAL_BYTES, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Style {
    Stored,
    /// Properties and aliases are sorted.
    Normalized,
    /// The types of dependencies are defined in the text.
    Resolved,
    /// Both normalized and resolved, and without empty docs.
    Compared,
}

impl Style {
    fn sorts(self) -> bool {
        matches!(self, Self::Normalized | Self::Compared)
    }

    fn resolves(self) -> bool {
        matches!(self, Self::Resolved | Self::Compared)
    }
}

pub fn print(schema: &Schema, style: Style) -> Result<String> {
    let definitions = &schema.definitions;
    let is_known = definitions.iter().map(|definition| definition.is_imported && !style.resolves()).collect();
    let mut printer = Printer { definitions, is_known, style, out: Writer::default() };
    printer.any_type(&schema.root, "", 0)?;
    Ok(printer.out.text)
}

struct Printer<'a> {
    definitions: &'a [Definition],
    is_known: Vec<bool>,
    style: Style,
    out: Writer,
}

impl Printer<'_> {
    fn any_type(&mut self, of: &Type, namespace: &str, depth: usize) -> Result<()> {
        match of {
            Type::Primitive(name, properties) if properties.is_empty() => self.out.string(name),
            Type::Primitive(_, properties) | Type::Array(_, properties) | Type::Map(_, properties) => {
                self.out.begin("{");
                self.out.key("type").string(of.keyword());
                if let Type::Array(inner, _) | Type::Map(inner, _) = of {
                    self.out.key(if matches!(of, Type::Array(..)) { "items" } else { "values" });
                    self.any_type(inner, namespace, deeper(depth, MAX_DEPTH)?)?;
                }
                self.properties(properties);
                self.out.end("}");
            }
            Type::Union(branches) => {
                self.out.begin("[");
                for branch in branches {
                    self.any_type(branch, namespace, deeper(depth, MAX_DEPTH)?)?;
                }
                self.out.end("]");
            }
            Type::Named(index) => {
                let definition = &self.definitions[*index];
                if std::mem::replace(&mut self.is_known[*index], true) {
                    self.out.string(definition.name.relative_to(namespace));
                } else {
                    self.definition(definition, namespace, deeper(depth, MAX_DEPTH)?)?;
                }
            }
        }
        check_size("the printed schema", self.out.text.len(), MAX_TOTAL_BYTES)
    }

    fn definition(&mut self, definition: &Definition, enclosing: &str, depth: usize) -> Result<()> {
        let namespace = definition.name.namespace();
        self.out.begin("{");
        self.out.key("type").string(definition.body.keyword());
        self.out.key("name").string(definition.name.simple());
        if namespace != enclosing {
            self.out.key("namespace").string(namespace);
        }
        self.doc(definition.doc.as_deref());
        match &definition.body {
            Body::Record { fields, .. } => {
                self.out.key("fields").begin("[");
                for (name, field) in fields {
                    self.field(name, field, namespace, depth)?;
                }
                self.out.end("]");
            }
            Body::Enum { symbols, default } => {
                self.out.key("symbols").begin("[");
                symbols.iter().for_each(|symbol| self.out.string(symbol));
                self.out.end("]");
                self.optional("default", default.as_deref());
            }
            Body::Fixed { size } => self.out.key("size").begin(&size.to_string()),
        }
        self.properties(&definition.properties);
        self.aliases(definition.aliases.iter().map(|alias| (&*alias.full, alias.relative_to(namespace))).collect());
        self.out.end("}");
        Ok(())
    }

    fn field(&mut self, name: &str, field: &Field, namespace: &str, depth: usize) -> Result<()> {
        self.out.begin("{");
        self.out.key("name").string(name);
        self.out.key("type");
        self.any_type(&field.of, namespace, depth)?;
        self.doc(field.doc.as_deref());
        if let Some(default) = &field.default {
            self.member("default", default);
        }
        self.optional("order", field.order);
        self.aliases(field.aliases.iter().map(|alias| (alias.as_str(), alias.as_str())).collect());
        self.properties(&field.properties);
        self.out.end("}");
        Ok(())
    }

    fn doc(&mut self, doc: Option<&str>) {
        if self.style != Style::Compared || doc != Some("") {
            self.optional("doc", doc);
        }
    }

    fn optional(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.out.key(key).string(text);
        }
    }

    fn member(&mut self, key: &str, value: &Json) {
        if self.style.sorts() {
            self.out.key(key).sorted_value(value);
        } else {
            self.out.key(key).value(value);
        }
    }

    fn properties(&mut self, properties: &Properties) {
        let mut properties: Vec<_> = properties.iter().collect();
        if self.style.sorts() {
            properties.order_by(|(a, _), (b, _)| a.encode_utf16().cmp(b.encode_utf16()));
        }
        for (key, value) in properties {
            self.member(key, value);
        }
    }

    /// Writes the aliases. Each pair holds the full name, which decides the sort order, and the spelling to print.
    fn aliases(&mut self, mut aliases: Vec<(&str, &str)>) {
        if aliases.is_empty() {
            return;
        }
        if self.style.sorts() {
            aliases.order();
        }
        self.out.key("aliases").begin("[");
        aliases.iter().for_each(|(_, spelling)| self.out.string(spelling));
        self.out.end("]");
    }
}
