//! Fuzzes the parsers of Protobuf schemas. An input is read as `schema.rs` describes, and as a `FileDescriptorProto`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemas::Format::Protobuf;

use super::schema;

pub fn check(data: &[u8]) -> bool {
    let is_descriptor = schema::check_text(Protobuf, &STANDARD.encode(data), &[]);
    schema::check(Protobuf, data) || is_descriptor
}
