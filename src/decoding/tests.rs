//! Values are encoded by the libraries, or by hand from the specifications.

mod avro;
mod protobuf;
mod registry;

use std::sync::Arc;

use crate::schema::Reference;
use crate::{LONG_BYTES, Schema, Schemas, long, short};

fn references(texts: &[(&str, &str)]) -> Vec<Reference> {
    texts.iter().map(|(name, text)| Reference { name: (*name).to_owned(), text: (*text).to_owned() }).collect()
}

/// Returns a payload as a serializer writes it for schema 1, and the schemas of a page with that value.
fn framed(schema: Schema, payload: &[u8]) -> (Vec<u8>, Schemas) {
    ([&[0, 0, 0, 0, 1], payload].concat(), Schemas::from([(1, Ok(Arc::new(schema)))]))
}

#[test]
fn json_keeps_its_numbers_order_duplicates_and_escapes() {
    let stored =
        r#"{"z":1,"amount":10.10,"id":123456789012345678901234567890,"a":[],"a":[1e999,{}],"s":"\u00e9 \\\",{"}"#;
    let expected = r#"{
  "z": 1,
  "amount": 10.10,
  "id": 123456789012345678901234567890,
  "a": [],
  "a": [
    1e999,
    {}
  ],
  "s": "\u00e9 \\\",{"
}"#;
    assert_eq!(long(stored.as_bytes(), &Schemas::new()).text, expected);
    assert_eq!(short(stored.as_bytes(), &Schemas::new()).text, stored);
    assert_eq!(Schema::parse("JSON", "{}", &[]).unwrap().decode(expected.as_bytes()).unwrap(), stored);
}

#[test]
fn what_is_not_json_is_not_indented() {
    for text in [r#"{"a": 1} {"a": 2}"#, "[1, 2", "[a, b]"] {
        assert_eq!(long(text.as_bytes(), &Schemas::new()).text, text);
    }
    assert_eq!(long(&[0xff, 1], &Schemas::new()).text, "ff 01");
}

#[test]
fn deep_json_is_shown_without_indentation() {
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    assert_eq!(long(deep.as_bytes(), &Schemas::new()).text, deep);
}

#[test]
fn text_that_is_cut_says_so() {
    let text = "€".repeat(LONG_BYTES);
    assert_eq!(short(text.as_bytes(), &Schemas::new()).text, "€".repeat(133) + "…");
    assert_eq!(long(text.as_bytes(), &Schemas::new()).text, "€".repeat(LONG_BYTES / 3) + "…");
}
