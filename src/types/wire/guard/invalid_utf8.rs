//! Replaces invalid UTF-8 in a request's strings, as Java does: each malformed sequence becomes U+FFFD. The decoder
//! (kafka-protocol) rejects such strings, but clients do send them: some store binary data in offset commit metadata,
//! and some use another character encoding for names.

use crate::text;

use super::{Field, Kind, MAX_STRING, Malformed, Shape, Walk};

/// Returns the request with all its strings made valid UTF-8. Returns `None` if there is nothing to replace, if a
/// string would become too long, or if the request is malformed.
pub fn replace_invalid_utf8(shape: &Shape, version: i16, body: &[u8]) -> Option<Vec<u8>> {
    let walk = Walk::new(shape, version, body);
    let mut replacer = Replacer { walk, out: Vec::with_capacity(body.len() + 64), replacements: 0 };
    replacer.group(shape.fields).ok()?;
    replacer.out.extend_from_slice(replacer.walk.rest);
    (replacer.replacements > 0).then_some(replacer.out)
}

struct Replacer<'a> {
    walk: Walk<'a>,
    out: Vec<u8>,
    replacements: usize,
}

impl<'a> Replacer<'a> {
    /// Runs `step` and copies the input bytes that it consumed to the output.
    fn copy<T>(&mut self, step: impl FnOnce(&mut Walk<'a>) -> Result<T, Malformed>) -> Result<T, Malformed> {
        let before = self.walk.rest;
        let result = step(&mut self.walk)?;
        let taken = before.len() - self.walk.rest.len();
        self.out.extend_from_slice(before.get(..taken).ok_or(Malformed::Truncated)?);
        Ok(result)
    }

    fn text(&mut self) -> Result<(), Malformed> {
        let before = self.walk.rest;
        let length = self.walk.length(false)?.unwrap_or(0);
        let text = self.walk.rest.get(..length).ok_or(Malformed::Truncated)?;
        self.walk.skip(length)?;
        if std::str::from_utf8(text).is_ok() {
            let taken = before.len() - self.walk.rest.len();
            self.out.extend_from_slice(before.get(..taken).ok_or(Malformed::Truncated)?);
            return Ok(());
        }
        let text = text::java(text);
        if text.len() > MAX_STRING {
            return Err(Malformed::LongString(text.len()));
        }
        if self.walk.flexible {
            model::varint::write(&mut self.out, text.len() as u64 + 1);
        } else {
            self.out.extend((text.len() as i16).to_be_bytes());
        }
        self.out.extend_from_slice(text.as_bytes());
        self.replacements += 1;
        Ok(())
    }

    fn one(&mut self, kind: &Kind) -> Result<(), Malformed> {
        match kind {
            Kind::Text => self.text(),
            Kind::Fixed(_) | Kind::Blob => self.copy(|walk| walk.one(kind)),
            Kind::ArrayOf(element) => {
                let length = self.copy(|walk| walk.length(true))?.unwrap_or(0);
                (0..length).try_for_each(|_| self.one(element))
            }
            Kind::Group(fields) => self.group(fields),
            Kind::Nullable(fields) => match self.copy(Walk::byte)? as i8 {
                ..0 => Ok(()),
                _ => self.group(fields),
            },
        }
    }

    fn group(&mut self, fields: &[Field]) -> Result<(), Malformed> {
        let version = self.walk.version;
        let in_version = |field: &&Field| field.from <= version && version <= field.to;
        for field in fields.iter().filter(|f| f.tag.is_none()).filter(in_version) {
            self.one(&field.kind)?;
        }
        if !self.walk.flexible {
            return Ok(());
        }
        for _ in 0..self.copy(Walk::varint)? {
            let tag = self.copy(Walk::varint)?;
            let size = self.walk.varint()? as usize;
            let content = self.walk.rest.get(..size).ok_or(Malformed::Truncated)?;
            self.walk.skip(size)?;
            let mut inside = Replacer { walk: Walk { rest: content, ..self.walk }, out: Vec::new(), replacements: 0 };
            match fields.iter().filter(in_version).find(|f| f.tag == Some(tag)) {
                Some(field) => inside.one(&field.kind)?,
                None => inside.out.extend_from_slice(content),
            }
            model::varint::write(&mut self.out, inside.out.len() as u64);
            self.out.append(&mut inside.out);
            self.replacements += inside.replacements;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request_shapes;

    #[test]
    fn invalid_utf8_becomes_the_replacement_character() {
        // FindCoordinator v0: the key is the only field.
        assert_eq!(
            replace_invalid_utf8(&request_shapes::FindCoordinator, 0, b"\0\x03a\xffb").unwrap(),
            b"\0\x05a\xef\xbf\xbdb"
        );
        assert_eq!(replace_invalid_utf8(&request_shapes::FindCoordinator, 0, b"\0\x03abc"), None, "already valid");
        // Metadata v9, which uses compact strings: one topic, three flags, no tags.
        let (bad, good) = (b"\x02\x03\xc3\x28\0\0\0\0\0".as_slice(), b"\x02\x05\xef\xbf\xbd(\0\0\0\0\0".as_slice());
        assert_eq!(replace_invalid_utf8(&request_shapes::Metadata, 9, bad).unwrap(), good);
        // Fetch v12 with two empty lists and an empty rack. The invalid byte is in the cluster id, a tagged field. So
        // both the string's length and the field's size must grow.
        let fetch = |tags: &[u8]| [&[0; 25], b"\x01\x01\x01".as_slice(), tags].concat();
        let repaired = replace_invalid_utf8(&request_shapes::Fetch, 12, &fetch(b"\x01\0\x03\x03\xffc"));
        assert_eq!(repaired.unwrap(), fetch(b"\x01\0\x05\x05\xef\xbf\xbdc"));
    }
}
