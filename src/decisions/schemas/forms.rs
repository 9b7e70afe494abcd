//! Decides whether a schema that a client sends is one that is stored.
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

    /// Returns the forms to search for, the best match first. As in Confluent's registry, an Avro schema is found with
    /// and without `normalize`. The other formats are found only with the value of `normalize` that they were
    /// registered with.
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
        // A record names its message type by message indexes, and a client that sends a descriptor counts map entries
        // in those indexes. So the descriptor must not match a text that lacks a map entry before a nested message.
        // Otherwise the client's records would be decoded as the next message of that text.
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
    // Printing may exceed a limit when the referenced types are written in place. No client can send the schema in that
    // spelling either, so it is safe to leave those types out.
    avro::print(schema, avro::Style::Compared).or_else(|_| avro::print(schema, avro::Style::Normalized))
}
