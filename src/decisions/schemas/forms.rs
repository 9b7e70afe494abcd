//! Decides whether a schema that a client sends is the same as a stored schema.
//!
//! Clients and registries spell the same schema in several ways. A *form* is a text from which those differences are
//! removed. Forms are only compared, and are never written to the registry. A client's schema matches a stored schema
//! if one of its `sought_forms` equals one of the `stored_forms` of the stored schema.

use crate::protobuf::{Entries, Options};
use crate::{Parsed, Result, Schema, avro};

impl Schema {
    /// Returns the forms by which this schema is found once it is stored.
    pub fn stored_forms(&self) -> Result<Vec<String>> {
        Ok(match &self.parsed {
            Parsed::Avro(schema) => vec![avro_form(schema)?],
            Parsed::Json(_) => vec![self.text.clone()],
            Parsed::Protobuf(schema) => vec![self.text.clone(), schema.form(false, Entries::Counted, Options::All)?],
        })
    }

    /// Returns the canonical texts (forms) by which to look for this schema among the stored ones, the best match
    /// first. As in Confluent's registry, an Avro schema is found whether or not the request sets `normalize`. A schema
    /// of another format may be missed if `normalize` is not the same as when the schema was registered.
    pub fn sought_forms(&self, normalizes: bool) -> Result<Vec<String>> {
        let schema = match &self.parsed {
            Parsed::Avro(schema) => return Ok(vec![avro_form(schema)?]),
            Parsed::Json(_) if normalizes => return Ok(vec![self.normalized()?]),
            Parsed::Protobuf(schema) if normalizes || self.is_descriptor => schema,
            Parsed::Json(_) | Parsed::Protobuf(_) => return Ok(vec![self.text.clone()]),
        };
        if !self.is_descriptor {
            return Ok(vec![schema.form(true, Entries::NotCounted, Options::All)?]);
        }
        // A record names its message type by position (its message indexes). In a descriptor, each map field adds a
        // nested entry message, which takes up a position. In a text with `map<K, V>`, it does not. So a descriptor
        // that has a map entry before another nested message must not match a text without that entry. Otherwise the
        // client's records would be decoded as the wrong message.
        let form = |options| schema.form(normalizes, Entries::Counted, options);
        Ok(vec![form(Options::All)?, form(Options::BuiltIn)?])
    }

    /// Returns the form in which release 0.2.0 stored a normalized Protobuf text. That form keeps the map entries.
    pub fn former_normal_form(&self) -> Result<Option<String>> {
        match &self.parsed {
            Parsed::Protobuf(schema) if !self.is_descriptor => {
                schema.form(true, Entries::Counted, Options::All).map(Some)
            }
            _ => Ok(None),
        }
    }
}

fn avro_form(schema: &avro::Schema) -> Result<String> {
    // The text by which schemas are compared includes the definitions of all referenced types, and may therefore exceed
    // a limit. In that case, leave those definitions out. No match is lost: a client that sent the schema with the
    // definitions included would exceed the limit too.
    avro::print(schema, avro::Style::Compared).or_else(|_| avro::print(schema, avro::Style::Normalized))
}
