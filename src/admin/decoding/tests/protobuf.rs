use proptest::prelude::*;
use prost_reflect::DynamicMessage;
use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::encode_varint;
use protox::file::{File, FileResolver, GoogleFileResolver};

use super::{framed, references};
use crate::shown::short;
use crate::{DecodeError, Decoder, Detail, Encoder, Field, SHORT_BYTES, Schema};

const ORDER: &str = r#"
    syntax = "proto3";
    package shop;
    import "address.proto";
    import "confluent/meta.proto";
    import "google/protobuf/timestamp.proto";
    import "google/type/money.proto";
    message Order {
        fixed64 id = 1 [(confluent.field_meta) = { doc: "built into the registry" }];
        sfixed32 change = 2;
        sint64 delta = 3;
        int32 negative = 4;
        uint64 large = 5;
        float ratio = 6;
        repeated double readings = 7;
        map<int32, string> names = 8;
        State state = 9;
        bytes raw = 10;
        geo.Address address = 11;
        google.protobuf.Timestamp created = 12;
        repeated Line lines = 13;
        oneof payment { string card = 14; bool cash = 15; }
        google.type.Money total = 16;
        Order next = 17;
        message Line { string item_name = 1; }
    }
    enum State { option allow_alias = true; NEW = 0; FRESH = 0; PAID = 1; }"#;
const IMPORTS: [(&str, &str); 1] = [("address.proto", "package geo; message Address { optional string city = 1; }")];

fn order() -> Schema {
    let schema = Schema::parse("PROTOBUF", ORDER, &references(&IMPORTS)).unwrap();
    assert_eq!(schema.warning(), None);
    schema
}

/// The files of [`ORDER`], for a compiler.
struct Files;

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match name {
            "order.proto" => File::from_source(name, ORDER),
            "address.proto" => File::from_source(name, IMPORTS[0].1),
            "google/type/money.proto" => File::from_source(name, "package google.type; message Money {}"),
            "confluent/meta.proto" => File::from_source(
                name,
                "package confluent; import 'google/protobuf/descriptor.proto'; message Meta { optional string doc = 1; }
                extend google.protobuf.FieldOptions { optional Meta field_meta = 1088; }",
            ),
            _ => GoogleFileResolver::new().open_file(name),
        }
    }
}

/// Encodes an order that is given in Protobuf's text format, after the index of the first message.
fn encoded(text: &str) -> Vec<u8> {
    let pool = protox::Compiler::with_file_resolver(Files).open_file("order.proto").unwrap().descriptor_pool();
    let message = DynamicMessage::parse_text_format(pool.get_message_by_name("shop.Order").unwrap(), text);
    [vec![0], message.unwrap().encode_to_vec()].concat()
}

#[test]
fn a_search_finds_the_fields_that_are_left_out_as_defaults() {
    let (value, schemas) = framed(order(), b"\0\x6a\0\x82\x01\x05\x0a\x03EUR");
    let decoded = Decoder::Auto.decode((&value).into(), 1_000, Detail::Defaults, |id| schemas[&id].clone());
    let text = decoded.unwrap().unwrap().text;
    let has = |field: &str| field.parse::<Field>().unwrap().is_in(text.as_bytes());
    for field in ["id=0", "ratio=0", "state=NEW", "raw=", "lines.item_name=", "total.currency_code=EUR"] {
        assert!(has(field), "{field}: {text}");
    }
    assert!(!has("cash=false") && !has("next.id=0"), "{text}");
}

#[test]
fn what_a_registry_takes_can_be_used() {
    let schema = "syntax = 'proto3'; package my-db.2024; import 'missing.proto'; enum E { B = 1; }
        message M { int32 a_b = 1; int32 aB = 2; int32 same = 2; E e = 3; map<bytes, bool> m = 19000; }";
    let text = r#"{"a_b":1,"aB":2,"e":"B","m":[{"key":"AA==","value":true}]}"#;
    let bytes = Encoder::new(1, "PROTOBUF", schema, &[], None).unwrap().encode(text.as_bytes()).unwrap();
    assert_eq!(Schema::parse("PROTOBUF", schema, &[]).unwrap().decode(&bytes[5..]).unwrap(), text);
}

#[test]
fn fields_have_their_names_and_types() {
    let bytes = encoded(
        r#"id: 1700000000123 change: -5 delta: -7 negative: -1 large: 18446744073709551615 ratio: 0.1
        readings: [1.5, nan] names { key: 0 value: "zero" } state: PAID raw: "\xff" address { city: "Oslo" }
        created { seconds: 1700000000 nanos: 5000000 } lines { item_name: "a" } lines { } cash: false"#,
    );
    let expected = concat!(
        r#"{"id":1700000000123,"change":-5,"delta":-7,"negative":-1,"large":18446744073709551615,"ratio":0.1,"#,
        r#""readings":[1.5,"NaN"],"names":{"0":"zero"},"state":"PAID","raw":"/w==","address":{"city":"Oslo"},"#,
        r#""created":"2023-11-14T22:13:20.005Z","lines":[{"item_name":"a"},{}],"cash":false}"#,
    );
    assert_eq!(order().decode(&bytes).unwrap(), expected);
    let encoder = Encoder::new(1, "PROTOBUF", ORDER, &references(&IMPORTS), None).unwrap();
    assert_eq!(order().decode(&encoder.encode(expected.as_bytes()).unwrap()[5..]).unwrap(), expected);
}

#[test]
fn message_indexes_select_a_nested_message_and_skip_map_entries() {
    assert_eq!(order().decode(&[4, 0, 0, 0x0a, 1, b'a']).unwrap(), r#"{"item_name":"a"}"#);
}

#[test]
fn built_in_types_are_shown_by_name_and_unknown_fields_by_number() {
    let bytes = [0, 0x82, 0x01, 5, 0x0a, 3, b'E', b'U', b'R', 0xa0, 0x06, 7];
    assert_eq!(order().decode(&bytes).unwrap(), r#"{"total":{"currency_code":"EUR"},"100":7}"#);
}

#[test]
fn a_value_whose_indexes_name_no_message_is_not_decoded() {
    // A second message, a second nested message, a negative index, and two values without any indexes.
    let cases: [&[u8]; 5] = [b"\x02\x02\x08\x01", b"\x04\0\x08", b"\x02\x01", b"\x0a\x04abcd\x10\x07", b"\x01"];
    for bytes in cases {
        assert_eq!(order().decode(bytes), Err(crate::protobuf::indexes::NO_INDEXES), "{bytes:?}");
    }
    // Python's serializer counts the entry of the map `names`, which comes before `Line`.
    assert_eq!(order().decode(&[4, 0, 2, 0x0a, 1, b'a']).unwrap(), r#"{"item_name":"a"}"#);
}

#[test]
fn without_a_valid_schema_fields_are_shown_by_number() {
    let schema = Schema::parse("PROTOBUF", "message {", &[]).unwrap();
    assert!(schema.warning().unwrap().starts_with("fields are shown by number, because it is invalid"));
    let bytes =
        [0, 0x08, 0xac, 0x02, 0x12, 2, b'o', b'k', 0x1a, 2, 0x08, 1, 0x1a, 2, 0x08, 2, 0x25, 0xfb, 0xff, 0xff, 0xff];
    assert_eq!(schema.decode(&bytes).unwrap(), r#"{"1":300,"2":"ok","3":[{"1":1},{"1":2}],"4":"0xfffffffb"}"#);
    assert_eq!(schema.decode(&bytes[..7]), Err(DecodeError::Truncated));
}

#[test]
fn groups_are_messages() {
    let schema = Schema::parse("PROTOBUF", "message M { repeated group Item = 1 { optional int32 n = 2; } }", &[]);
    assert_eq!(schema.unwrap().decode(&[0, 0x0b, 0x10, 5, 0x0c]).unwrap(), r#"{"item":[{"n":5}]}"#);
}

#[test]
fn the_start_of_a_long_message_is_decoded() {
    let (value, schemas) = framed(order(), &encoded(&format!(r#"address {{ city: "{}" }}"#, "y".repeat(5_000))));
    let text = short(&value[..SHORT_BYTES], &schemas).text;
    assert!(text.starts_with(r#"{"address":{"city":"yyy"#) && text.ends_with("y…"), "{text}");
}

#[test]
fn depth_is_bounded() {
    let wrap = |tag: &'static [u8]| {
        let wrapped = (0..2_000).fold(Vec::new(), |inner: Vec<u8>, _| {
            let mut outer = tag.to_vec();
            encode_varint(inner.len() as u64, &mut outer);
            [outer, inner].concat()
        });
        [vec![0], wrapped].concat()
    };
    assert_eq!(order().decode(&wrap(&[0x8a, 0x01])), Err(DecodeError::TooDeep));
    assert_eq!(order().decode(&wrap(&[0xa2, 0x06])).unwrap().matches('{').count(), 17);
    assert!(order().decode(&[vec![0], vec![0x0b; 100_000]].concat()).is_err());
}

#[test]
fn the_longest_chain_of_imports_is_parsed_and_files_on_the_disk_are_not_read() {
    let file = |index: usize| (format!("{index}"), format!("import public \"{}\";", index + 1));
    let files: Vec<(String, String)> = (0..100).map(file).collect();
    let files: Vec<(&str, &str)> = files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    let schema = Schema::parse("PROTOBUF", r#"import "0"; import "Cargo.toml";"#, &references(&files)).unwrap();
    assert_eq!(schema.warning(), None);
}

proptest! {
    #![proptest_config(seed::cases(128))]

    #[test]
    fn a_damaged_message_gives_json_or_an_error(changes in prop::collection::vec((1..30usize, any::<u8>()), 1..4)) {
        static SCHEMA: std::sync::LazyLock<Schema> = std::sync::LazyLock::new(order);
        let mut bytes = b"\0\x3a\x08readings\x42\x05\x08\x01\x12\x01a\x5a\x03\x0a\x01b\x62\x02\x08\x01\x6a\0\x48\x01".to_vec();
        changes.into_iter().for_each(|(index, byte)| bytes[index] = byte);
        if let Ok(text) = SCHEMA.decode(&bytes) {
            prop_assert!(serde_json::from_str::<serde_json::Value>(&text).is_ok(), "{text}");
        }
    }
}
