//! Values are encoded by the libraries, or by hand from the specifications.

mod avro;
mod copies;
mod encoder;
mod protobuf;
mod recorded;
mod registry;

use std::sync::Arc;

use crate::output::Output;
use crate::schema::Reference;
use crate::shown::{long, short};
use crate::{
    DecodeError, Decoder, Detail, Field, LONG_BYTES, MAX_DECODED_BYTES, Schema, SchemaError, SchemaId, Schemas,
};

impl Schema {
    /// Decodes the bytes after the schema id.
    fn decode(&self, payload: &[u8]) -> Result<String, DecodeError> {
        let mut out = Output::new(MAX_DECODED_BYTES);
        self.write(payload, true, &mut out).map(|()| out.into_text())
    }
}

fn references(texts: &[(&str, &str)]) -> Vec<Reference> {
    texts.iter().map(|(name, text)| Reference { name: (*name).to_owned(), text: (*text).to_owned() }).collect()
}

/// Returns a payload as a serializer writes it for schema 1, and the schemas of a page with that value.
fn framed(schema: Schema, payload: &[u8]) -> (Vec<u8>, Schemas) {
    ([&[0, 0, 0, 0, 1], payload].concat(), Schemas::from([(SchemaId::Number(1), Ok(Arc::new(schema)))]))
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

#[test]
fn a_chosen_decoder_gives_pages_and_commands_the_same_text_or_cause() {
    let cases: [(Decoder, &[u8], &str); 11] = [
        (Decoder::Int, &i64::MIN.to_be_bytes(), "-9223372036854775808"),
        (Decoder::Int, &48_213i32.to_be_bytes(), "48213"),
        (Decoder::Int, &(-2i16).to_be_bytes(), "-2"),
        (Decoder::Int, b"", "it is not an integer of 1, 2, 4 or 8 bytes"),
        (Decoder::Float, &0.1f32.to_be_bytes(), "0.1"),
        (Decoder::Float, &(-2.5f64).to_be_bytes(), "-2.5"),
        (Decoder::Float, b"abc", "it is not a float of 4 or 8 bytes"),
        (Decoder::Hex, b"a\xff", "61 ff"),
        (Decoder::Text, b"\0\"\xc3\xa9\n\xff", r#"\x00"é\n\xff"#),
        (Decoder::Json, b"\0\0\0\0\x07{ \"a\": 1.10 }", r#"{"a":1.10}"#),
        (Decoder::Json, b"{", "it is not JSON"),
    ];
    for (decoder, bytes, expected) in cases {
        let decoded = decoder.decode(bytes.into(), 100, Detail::Plain, |_| Err(SchemaError::NoRegistry));
        assert_eq!(decoded.map_or_else(|error| error.to_string(), |it| it.unwrap().text), expected);
        let shown = decoder.short(bytes.into(), &Schemas::new());
        assert_eq!(shown.problem.unwrap_or(shown.text), expected);
    }
}

#[test]
fn fields_are_found_by_their_whole_path_and_value() {
    let json = br#"{"x": {"id": 1}, "items": [{"sku": "a", "n": [2, 30]}, {"sku": "\u00e9"}, 5], "a.b": null,
        "total": 19.90, "id": 9007199254740993, "zip": "10"}"#;
    let has = |field: &str| field.parse::<Field>().unwrap().is_in(json);
    for field in r#"x $.x.id=1 items.sku=é items.sku="a" items.n=30 items=5 a.b=null total=19.9 zip=10"#.split(' ') {
        assert!(has(field), "{field}");
    }
    for field in r#"id=1 x=1 sku items.sku=5 items.n=3 a tot id=9007199254740992 zip=10.0 x.id="1""#.split(' ') {
        assert!(!has(field), "{field}");
    }
    for field in ["", "=1", "total>5", "id!=1", "id==1", "items[0].sku=a"] {
        assert!(field.parse::<Field>().is_err(), "{field}");
    }
}

#[test]
fn numbers_in_fields_are_compared_by_their_exact_values() {
    let has = |stored: &str, typed: &str| {
        format!("n={typed}").parse::<Field>().unwrap().is_in(format!(r#"{{"n":{stored}}}"#).as_bytes())
    };
    for (stored, typed) in [("1e-7", "0.0000001"), ("1.5E+3", "1500"), ("100", "1e2"), ("-0.0", "0"), ("7", "7.00")] {
        assert!(has(stored, typed), "{stored} {typed}");
    }
    for (stored, typed) in [("1e21", "1000000000000000000001"), ("1.0e10", "1.0e1"), ("-1", "1"), ("0", ""), ("0", "-")]
    {
        assert!(!has(stored, typed), "{stored} {typed}");
    }
}
