//! Chooses the message of a Protobuf schema that a value is written as.

use schemas::Json;
use schemas::protobuf_layout::Layout;

use super::Context;
use crate::SchemaError;
use crate::encoder::{EncodeError, Encoded, Origin};
use crate::protobuf::indexes;

#[derive(Debug)]
pub struct Messages {
    pub layout: Layout,
    /// As [`indexes::all`] returns them; never empty.
    all: Vec<(usize, Vec<u8>)>,
    /// The index in `all` of the message that the user has named, if any.
    chosen: Option<usize>,
}

impl Messages {
    /// `name` chooses a message by its full name, or by the last parts of that name if they are unambiguous.
    pub fn new(layout: Layout, name: Option<&str>) -> Result<Self, SchemaError> {
        let mut messages = Self { all: indexes::all(&layout), layout, chosen: None };
        if messages.all.is_empty() {
            return Err(SchemaError::Unsuitable("it has no message".to_owned()));
        }
        let Some(name) = name.map(|name| name.trim_start_matches('.')) else { return Ok(messages) };
        let suffix = format!(".{name}");
        let alike = Vec::from_iter(messages.names().filter(|(own, _)| own.ends_with(&suffix)));
        let exact = messages.names().find(|(own, _)| *own == name);
        let chosen = match (exact, &alike[..]) {
            (Some((_, found)), _) | (None, &[(_, found)]) => found,
            _ => return Err(SchemaError::Unsuitable(format!("the message must be one of {}", messages.listed()))),
        };
        messages.chosen = Some(chosen);
        Ok(messages)
    }

    fn names(&self) -> impl Iterator<Item = (&str, usize)> {
        self.all.iter().map(|(message, _)| self.layout.messages[*message].name.as_str()).zip(0..)
    }

    fn listed(&self) -> String {
        format!("{:.1000}", Vec::from_iter(self.names().map(|(name, _)| name)).join(", "))
    }

    /// Returns the message with this full name. Failing that, returns the only message that has the same name in
    /// another package. The name of a nested message includes the messages that enclose it.
    pub fn named(&self, name: &str) -> Option<usize> {
        if let Some((_, exact)) = self.names().find(|(own, _)| *own == name) {
            return Some(exact);
        }
        let (first, _) = self.names().next()?;
        let package_length = first.rfind('.').map_or(0, |dot| dot + 1);
        let is_namesake = |own: &str| {
            let within_package = own.get(package_length..).unwrap_or(own);
            format!(".{name}").ends_with(&format!(".{within_package}")) || own.ends_with(&format!(".{name}"))
        };
        match Vec::from_iter(self.names().filter(|(own, _)| is_namesake(own)))[..] {
            [(_, only)] => Some(only),
            _ => None,
        }
    }

    /// Returns true if the user has chosen no message, or has chosen the message with this name.
    pub fn allows(&self, name: Option<&str>) -> bool {
        self.chosen.is_none() || self.chosen == name.and_then(|name| self.named(name))
    }

    /// Checks that we can tell which message type to write when copying a value whose original type is unknown. Either
    /// the user must have chosen a message, or the schema must have only one top-level message.
    pub fn check_evident(&self) -> Encoded {
        if self.chosen.is_some() || self.layout.top.len() == 1 {
            return Ok(());
        }
        Err(EncodeError::new(format!("its message is not known: choose one of {}", self.listed())))
    }

    /// Writes the message indexes and the value. If the value is copied from an existing record, `former` is the type
    /// of the original value.
    pub fn write(&self, json: &Json, origin: Origin, former: Option<&str>, out: &mut Vec<u8>) -> Encoded {
        let mut choice = self.chosen.unwrap_or(0);
        if let Some(name) = former {
            match self.named(name) {
                Some(found) if self.allows(former) => choice = found,
                Some(_) => return Err(EncodeError::new(format!("it is a {name}, and another message was chosen"))),
                None => self.check_evident()?,
            }
        }
        let (message, indexes) = &self.all[choice];
        out.extend(indexes);
        super::message(Context { layout: &self.layout, origin }, &self.layout.messages[*message], json, out)
    }
}
