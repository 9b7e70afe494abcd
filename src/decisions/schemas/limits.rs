//! The limits on size, depth and work.

use std::cell::Cell;

use crate::{Invalid, Result};

/// The maximum size of a new schema, both as it is sent and as it is stored.
pub const MAX_TEXT_BYTES: usize = 1 << 20;
/// The maximum size of a schema together with all that it refers to.
pub const MAX_TOTAL_BYTES: usize = 4 << 20;
/// The maximum nesting depth of JSON, and of Avro types, where a reference to a named type counts like the type itself.
/// This also limits the length of a chain in which one `$ref` points directly to the next.
pub const MAX_DEPTH: usize = 200;
/// The maximum nesting of Protobuf definitions and option values.
pub const MAX_PROTOBUF_DEPTH: usize = 32;
/// The maximum work of one call. A step stands for a look-up, or for about eight bytes that are read or allocated.
pub const MAX_STEPS: usize = 10_000_000;
/// The maximum number of problems that a comparison reports.
pub const MAX_PROBLEMS: usize = 20;

/// Counts the steps of one call.
#[derive(Debug, Default)]
pub struct Budget(Cell<usize>);

impl Budget {
    pub fn spend(&self, steps: usize) -> Result<()> {
        self.0.set(self.0.get().saturating_add(steps));
        if self.0.get() > MAX_STEPS {
            return Err(Invalid::TooLarge(format!("the schema is too complex: it takes more than {MAX_STEPS} steps")));
        }
        Ok(())
    }

    /// Spends the steps for copying or comparing a text.
    pub fn text(&self, text: &str) -> Result<()> {
        self.spend(1 + text.len() / 8)
    }

    /// Spends the steps for one node of a tree.
    pub fn node(&self) -> Result<()> {
        self.spend(16)
    }

    /// Charges the work budget for one Protobuf message. A message costs many steps, because its lists take a kilobyte
    /// or more of memory as soon as they have an item.
    pub fn message(&self) -> Result<()> {
        self.spend(192)
    }
}

pub fn check_size(what: &str, bytes: usize, limit: usize) -> Result<()> {
    if bytes > limit {
        return Err(Invalid::TooLarge(format!("{what} is larger than {limit} bytes")));
    }
    Ok(())
}

/// Returns the depth of the next level.
pub fn deeper(depth: usize, limit: usize) -> Result<usize> {
    if depth >= limit {
        return Err(Invalid::TooLarge(format!("the schema is nested more than {limit} levels deep")));
    }
    Ok(depth + 1)
}

/// Truncates a name to the length that an error message quotes.
pub fn brief(name: &str) -> &str {
    &name[..name.floor_char_boundary(120)]
}

/// Cuts the middle out of a long message or path.
pub fn shortened(text: String) -> String {
    const END_BYTES: usize = 200;
    if text.len() <= 2 * END_BYTES {
        return text;
    }
    let (head, tail) = (text.floor_char_boundary(END_BYTES), text.ceil_char_boundary(text.len() - END_BYTES));
    format!("{}...{}", &text[..head], &text[tail..])
}
