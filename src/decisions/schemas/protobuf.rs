//! Protobuf schemas, as text and as a `FileDescriptorProto`.
//!
//! This module has its own syntax tree, because a compiler's tree would not do. A registry keeps details that a
//! compiler discards, such as the spelling of names and the order of options. It also accepts some files that a
//! compiler refuses.

mod builtin;
mod compatibility;
mod decode;
mod encode;
mod form;
mod index;
pub mod layout;
mod lexer;
mod link;
mod maps;
mod normalize;
mod options;
mod parser;
mod printer;
mod tree;
mod validate;
pub mod wire;

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use sorting::Collect as _;

use crate::limits::{Budget, check_size};
use crate::{Dependency, MAX_TEXT_BYTES, Origin, Result, malformed};
pub use compatibility::compare;
pub use form::Options;
use index::Index;
pub use maps::Entries;
use tree::File;

#[derive(Debug)]
pub struct Schema {
    file: File,
    /// The files that it imports, directly or not.
    imported: Vec<File>,
}

impl Schema {
    pub fn parse(text: &str, dependencies: &[Dependency<'_>], origin: Origin, budget: &Budget) -> Result<Self> {
        let mut file = read(text, budget)?;
        let mut imported = imports(&file, dependencies, budget)?;
        link::link(&mut file, &mut imported, budget)?;
        let mut schema = Self { file, imported };
        if let Some(bytes) = descriptor(text) {
            // Decode the descriptor a second time. Its options can be read only with their definitions, which were not
            // known the first time. Then print the result and parse it again: the registry stores the printed text, so
            // the schema must be exactly what that text parses to.
            let text = printer::print(&decode::file(&bytes, &Index::new(&schema), budget)?)?;
            schema.file = parser::parse(&text, budget)?;
            link::link(&mut schema.file, &mut schema.imported, budget)?;
        }
        if origin == Origin::New {
            validate::file(&schema.file)?;
        }
        Ok(schema)
    }

    pub fn has_record_name(&self, name: &str) -> bool {
        fn defines(scope: &tree::Scope, name: &str) -> bool {
            let mut inner = scope.messages.iter().map(|message| &message.scope);
            inner.any(|it| it.full_name.strip_prefix('.') == Some(name) || defines(it, name))
        }
        defines(&self.file.scope, name)
    }

    pub fn text(&self) -> Result<String> {
        printer::print(&maps::restored(&self.file, Entries::Counted))
    }

    pub fn normalized(&self, entries: Entries) -> Result<String> {
        let text = printer::print(&normalize::file(maps::restored(&self.file, entries)))?;
        // Check the size again: full names make the text longer, and this longer text is what gets stored.
        check_size("the normalized schema", text.len(), MAX_TEXT_BYTES)?;
        Ok(text)
    }

    /// Returns a text for comparisons, which is the same whichever registry has printed the file.
    pub fn form(&self, normalizes: bool, entries: Entries, options: Options) -> Result<String> {
        let mut file = maps::restored(&self.file, entries);
        if normalizes {
            file = normalize::file(file);
        }
        form::print(file, options)
    }

    pub fn serialized(&self) -> Result<String> {
        Ok(STANDARD.encode(encode::file(&self.file, &Index::new(self), &Budget::default())?))
    }
}

/// Decodes a descriptor from base64, or returns `None` for Protobuf text. The two cannot be confused: every statement
/// of a text has a `;` or a `{`, and base64 has neither.
pub fn descriptor(text: &str) -> Option<Vec<u8>> {
    STANDARD_NO_PAD.decode(text.trim().trim_end_matches('=')).ok().filter(|bytes| !bytes.is_empty())
}

fn read(text: &str, budget: &Budget) -> Result<File> {
    let file = match descriptor(text) {
        Some(bytes) => decode::file(&bytes, &Index::default(), budget)?,
        None => parser::parse(text, budget)?,
    };
    if file == File::default() { Err(malformed!("the schema is empty")) } else { Ok(file) }
}

/// Reads the files that `file` imports, directly or not. A missing import is ignored here, because it matters only if
/// one of its types is used.
fn imports(file: &File, dependencies: &[Dependency<'_>], budget: &Budget) -> Result<Vec<File>> {
    let texts = dependencies.iter().map(|dependency| (dependency.name, dependency.text)).collect_map();
    let (mut files, mut seen, mut waiting) = (Vec::new(), BTreeSet::new(), file.imports.clone());
    while let Some(import) = waiting.pop() {
        if !seen.insert(import.path.clone()) {
            continue;
        }
        let file = match texts.get(import.path.as_str()) {
            Some(text) => Some(read(text, budget).map_err(|error| error.within(&import.path))?),
            None => builtin::file(&import.path),
        };
        if let Some(file) = file {
            waiting.extend_from_slice(&file.imports);
            files.push(file);
        }
    }
    Ok(files)
}
