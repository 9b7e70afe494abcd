//! Valid schemas are damaged at random. Nothing may panic, and what is still accepted must behave like any schema.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seed::Dice;

use super::{json_schema, protobuf, recordings};
use crate::{Format, Schema};

/// Replaces a few tokens with random bytes, or with tokens of `donor`.
fn damage(dice: &mut Dice, text: &str, donor: &str) -> String {
    if let Ok(mut bytes) = STANDARD.decode(text.trim()) {
        let at = dice.index(bytes.len());
        bytes[at] ^= 1 << dice.below(8);
        return STANDARD.encode(bytes);
    }
    let [mut tokens, donor] = [text, donor].map(|text| text.split_inclusive([' ', ',', ':', '"']).collect::<Vec<_>>());
    let noise = String::from_utf8_lossy(&dice.bytes(2)).into_owned();
    let (at, from, count) = (dice.index(tokens.len()), dice.index(donor.len()), dice.index(5));
    let new = if dice.below(5) == 0 { &[noise.as_str()] } else { &donor[from..donor.len().min(from + count)] };
    tokens.splice(at..tokens.len().min(at + count), new.iter().copied());
    tokens.concat()
}

fn check(format: Format, samples: &[&str]) {
    let [recorded, _] = recordings::matrix(format);
    for seed in seed::series(seed::short_or_long(300, 1500)) {
        let dice = &mut Dice::new(seed);
        let [sample, donor] = [(); 2].map(|()| match dice.below(2) {
            0 => samples[dice.index(samples.len())],
            _ => &recorded[dice.index(recorded.len())],
        });
        let text = damage(dice, sample, donor);
        let case = format!("seed {seed}: {text}");
        let Ok(stored) = Schema::parse_stored(format, &text, &[]) else { continue };
        let problems = stored.problems_reading(&stored).unwrap();
        // In Avro, the alias of a field may be the name of another.
        assert!(problems.is_empty() || problems.iter().any(|problem| problem.contains("aliases")), "{case}");
        assert!(stored.normalized().is_ok() && stored.stored_forms().is_ok(), "{case}");
        stored.layout();
        assert!(stored.formatted("serialized").and(stored.formatted("resolved")).is_ok(), "{case}");
        if let Ok(other) = Schema::parse(format, donor, &[]) {
            assert!(stored.problems_reading(&other).is_ok(), "{case}");
        }
        let Ok(schema) = Schema::parse(format, &text, &[]) else { continue };
        assert_eq!(Schema::parse_stored(format, schema.text(), &[]).expect(&case).text(), schema.text(), "{case}");
        let normalized = schema.normalized().unwrap();
        let normal = Schema::parse_stored(format, &normalized, &[]).expect(&case);
        assert_eq!(normal.text(), normalized, "{case}");
        // The normal form of a descriptor keeps the map entries that its sender counts.
        if !schema.is_descriptor() || !normalized.contains("map_entry") {
            assert_eq!(normal.normalized().unwrap(), normalized, "{case}");
        }
    }
}

#[test]
fn avro() {
    check(
        Format::Avro,
        &include_str!("avro.tsv").lines().flat_map(|line| line.split('\t').take(2)).collect::<Vec<_>>(),
    );
}

#[test]
fn json_schema() {
    check(Format::Json, json_schema::WIDENINGS.as_flattened());
}

#[test]
fn protobuf() {
    check(Format::Protobuf, protobuf::FILES.as_flattened());
}
