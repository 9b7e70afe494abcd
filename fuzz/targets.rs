//! The fuzz targets. `judge seeds` writes their first inputs.

pub mod avro;
pub mod batch;
pub mod certificates;
pub mod frame;
pub mod http;
pub mod json_schema;
pub mod key_store;
pub mod protobuf;
pub mod sasl;
mod schema;
pub mod token;

/// Splits an input into parts, each of which follows its length in two bytes. The last one may be cut short.
fn parts(mut data: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some((length, rest)) = data.split_first_chunk() {
        let part;
        (part, data) = rest.split_at(rest.len().min(u16::from_be_bytes(*length).into()));
        parts.push(part);
    }
    parts
}
