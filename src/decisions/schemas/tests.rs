mod avro;
mod json_schema;
mod limits;
mod properties;
mod protobuf;
mod recordings;

use crate::{Dependency, Format, Schema};

#[track_caller]
fn parse(format: Format, text: &str) -> Schema {
    parse_with(format, text, &[])
}

#[track_caller]
fn parse_with(format: Format, text: &str, dependencies: &[(&str, &str)]) -> Schema {
    let dependencies: Vec<_> = dependencies.iter().map(|(name, text)| Dependency { name, text }).collect();
    Schema::parse(format, text, &dependencies).unwrap_or_else(|error| panic!("{error}: {text:.2000}"))
}

#[track_caller]
fn problems(format: Format, reader: &str, writer: &str) -> Vec<String> {
    parse(format, reader).problems_reading(&parse(format, writer)).unwrap()
}
