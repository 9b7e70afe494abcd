//! The answers of Confluent Schema Registry 8.3.1 and of Apache Avro 1.12.1 to our inputs.

use serde_json::{Value, from_str, from_value};

use super::{parse, parse_with};
use crate::{Format, Invalid, Schema};

/// Returns the schemas of a format, and a row of verdicts for each as the writer.
pub fn matrix(format: Format) -> [Vec<String>; 2] {
    let all: Value = from_str(include_str!("compatibility.json")).unwrap();
    ["schemas", "backward"].map(|key| from_value(all[format.name()][key].clone()).unwrap())
}

#[test]
fn verdicts_are_those_of_confluent() {
    let mut count = 0;
    for format in [Format::Avro, Format::Json, Format::Protobuf] {
        let [texts, rows] = matrix(format);
        let schemas: Vec<_> = texts.iter().map(|text| parse(format, text)).collect();
        for (writer, row) in schemas.iter().zip(rows) {
            for (reader, verdict) in schemas.iter().zip(row.chars()) {
                let problems = reader.problems_reading(writer).unwrap();
                assert_eq!(problems.is_empty(), verdict == 'y', "{} reads {}: {problems:?}", reader.text, writer.text);
                count += 1;
            }
        }
    }
    assert_eq!(count, 2809);
}

#[test]
fn texts_and_refusals_are_those_of_confluent() {
    type Row = (String, String, String, Vec<(String, String)>, Option<String>);
    for line in include_str!("texts.jsonl").lines() {
        let (format, style, text, dependencies, expected): Row = from_str(line).unwrap();
        let format = Format::from_name(&format).unwrap();
        let Some(expected) = expected else {
            assert!(matches!(Schema::parse(format, &text, &[]), Err(Invalid::Malformed(_))), "{text}");
            continue;
        };
        let dependencies: Vec<_> = dependencies.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
        let schema = parse_with(format, &text, &dependencies);
        let printed = match style.as_str() {
            "text" => schema.text().to_owned(),
            "normalized" => schema.normalized().unwrap(),
            style => schema.formatted(style).unwrap().unwrap(),
        };
        assert_eq!(printed, expected);
    }
}

/// A line has, between tabs: two schemas; the `hashCode` of each as it is printed, or `-` if it is refused; and whether
/// each reads the other. `OTTLA_AVRO_ANSWERS` names another such file.
#[test]
fn texts_and_verdicts_are_those_of_apache_avro() {
    let other = std::env::var("OTTLA_AVRO_ANSWERS").map(|path| std::fs::read_to_string(path).unwrap());
    let hash =
        |text: &str| text.encode_utf16().fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    let mut differences = Vec::new();
    for line in other.as_deref().unwrap_or(include_str!("avro.tsv")).lines() {
        let columns: Vec<_> = line.split('\t').collect();
        let schemas = [0, 1].map(|index| Schema::parse(Format::Avro, columns[index], &[]));
        let texts = schemas.each_ref().map(|schema| schema.as_ref().map(Schema::text));
        let mut answers = texts.map(|text| text.map_or("-".into(), |text| format!("{:x}", hash(text)))).to_vec();
        if let [Ok(a), Ok(b)] = &schemas {
            answers
                .extend([a.problems_reading(b), b.problems_reading(a)].map(|all| all.unwrap().is_empty().to_string()));
        }
        if answers != columns[2..] {
            differences.push(format!("{line}\n  {answers:?} {texts:?}"));
        }
    }
    differences.sort_by_key(String::len);
    assert!(differences.is_empty(), "{} differ:\n{:.8000}", differences.len(), differences.join("\n"));
}
