//! Fuzzes the parser of Avro schemas. `schema.rs` describes the input.

pub fn check(data: &[u8]) -> bool {
    super::schema::check(schemas::Format::Avro, data)
}
