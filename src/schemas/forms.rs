//! Decides whether a schema that a client sends is one that is stored.
//!
//! Clients and registries spell one schema in several ways. A *form* is a text without those differences, and is never
//! stored. Two schemas are the same if a sought form of one is a stored form of the other.

use crate::protobuf::{Entries, Options};
use crate::{Parsed, Result, Schema, avro};

/// How a schema is searched for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Search {
    /// True with `normalize=true`.
    pub normalizes: bool,
    /// True if the client cannot register a version of its own instead.
    pub is_look_up: bool,
}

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
    pub fn sought_forms(&self, search: Search) -> Result<Vec<String>> {
        let schema = match &self.parsed {
            Parsed::Avro(schema) => return Ok(vec![avro_form(schema)?]),
            Parsed::Json(_) if search.normalizes => return Ok(vec![self.normalized()?]),
            Parsed::Protobuf(schema) if search.normalizes || self.is_descriptor => schema,
            Parsed::Json(_) | Parsed::Protobuf(_) => return Ok(vec![self.text.clone()]),
        };
        if !self.is_descriptor {
            return Ok(vec![schema.form(true, Entries::NotCounted, Options::All)?]);
        }
        let mut entries = vec![Entries::Counted];
        // Confluent's normal form has no map entries. It shifts the indexes of the messages behind them, so a client
        // that can register gets a version with its entries.
        if search.normalizes && search.is_look_up {
            entries.push(Entries::NotCounted);
        }
        let mut forms = Vec::new();
        for entries in entries {
            for options in [Options::All, Options::BuiltIn] {
                forms.push(schema.form(search.normalizes, entries, options)?);
            }
        }
        Ok(forms)
    }
}

fn avro_form(schema: &avro::Schema) -> Result<String> {
    // If the referenced types exceed a limit once they are written in place, no client can send them so.
    avro::print(schema, avro::Style::Compared).or_else(|_| avro::print(schema, avro::Style::Normalized))
}
