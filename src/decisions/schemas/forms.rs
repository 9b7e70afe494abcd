//! Decides whether a schema that a client sends is one that is stored.
//!
//! Clients and registries spell one schema in several ways. A *form* is a text without those differences, and is never
//! stored. Two schemas are the same if a sought form of one is a stored form of the other.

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

    /// Returns the forms to search for, the best match first. As in Confluent's registry, Avro is found with and
    /// without `normalize`, and the others only in the way in which they were registered.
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
        // A descriptor's sender counts map entries in its message indexes. It must not find a text that lacks an entry
        // before a nested message, or its records would be read as the next message.
        let form = |options| schema.form(normalizes, Entries::Counted, options);
        Ok(vec![form(Options::All)?, form(Options::BuiltIn)?])
    }

    /// Returns the form in which release 0.2.0 stored a normalized Protobuf text: with its map entries.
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
    // If the referenced types exceed a limit once they are written in place, no client can send them so.
    avro::print(schema, avro::Style::Compared).or_else(|_| avro::print(schema, avro::Style::Normalized))
}
