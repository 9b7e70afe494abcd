//! The message indexes that precede a Protobuf value. They say which message of the schema's file is the value's type.
//!
//! They are zigzag varints: a count, then an index for each level of nesting. A count of 0 stands for the first message.

use prost_reflect::prost::encoding::encode_varint;
use schemas::protobuf_layout::{Layout, Message};

use super::fields::varint;
use crate::output::DecodeError;

/// The error for a value that does not start with the indexes of a message.
pub const NO_INDEXES: DecodeError = DecodeError::Mismatch("its message indexes are missing, or name no message");

/// Reads the indexes, and returns their message if the schema has it.
pub fn read<'a>(layout: &'a Layout, bytes: &mut &[u8]) -> Result<Option<&'a Message>, DecodeError> {
    let count = index(bytes)?;
    if count > schemas::MAX_PROTOBUF_DEPTH {
        return Err(NO_INDEXES);
    }
    let first = if count == 0 { 0 } else { index(bytes)? };
    let mut message = layout.top.get(first).map(|index| &layout.messages[*index]);
    for _ in 1..count {
        let index = index(bytes)?;
        message = message.and_then(|outer| nested(layout, outer, index));
    }
    Ok(message)
}

/// Reads a count or an index, which cannot be negative.
fn index(bytes: &mut &[u8]) -> Result<usize, DecodeError> {
    let zigzag = varint(bytes)?;
    if zigzag % 2 == 1 {
        return Err(NO_INDEXES);
    }
    usize::try_from(zigzag / 2).map_err(|_| NO_INDEXES)
}

fn nested<'a>(layout: &'a Layout, outer: &Message, index: usize) -> Option<&'a Message> {
    // Python's serializer counts all map entries, so its index may be beyond the messages of the text.
    let found = outer.nested.get(index).or_else(|| outer.nested.get(index.checked_sub(outer.map_count)?));
    Some(&layout.messages[*found?])
}

/// Returns the message types that a value of this schema can have. Each is given as its position in `layout.messages`,
/// together with the encoded message indexes that select it in a record. The file's first message comes first.
pub fn all(layout: &Layout) -> Vec<(usize, Vec<u8>)> {
    let mut paths = Vec::from_iter(layout.top.iter().enumerate().map(|(at, message)| (*message, vec![at])));
    let mut visited = 0;
    while let Some((outer, path)) = paths.get(visited).cloned() {
        for (at, message) in layout.messages[outer].nested.iter().enumerate() {
            paths.push((*message, [&path[..], &[at]].concat()));
        }
        visited += 1;
    }
    paths.retain(|(message, _)| !layout.messages[*message].is_map_entry);
    paths.into_iter().map(|(message, path)| (message, encoded(&path))).collect()
}

fn encoded(path: &[usize]) -> Vec<u8> {
    let path = if path == [0] { &[] } else { path };
    let mut bytes = Vec::new();
    for number in [path.len()].iter().chain(path) {
        encode_varint(2 * *number as u64, &mut bytes);
    }
    bytes
}
