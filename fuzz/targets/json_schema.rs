//! Fuzzes the parser of JSON Schemas. `schema.rs` describes the input.

pub fn check(data: &[u8]) -> bool {
    super::schema::check(schemas::Format::Json, data)
}
