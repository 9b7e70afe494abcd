//! The fuzzer. The variable `OTTLA_FUZZ_TARGET` selects its target. As a test of `compat-tests`, this file replays the
//! corpus of each target instead.
#![cfg_attr(not(test), no_main)]

/// Declares the targets. Each has a folder in `corpus`, and a module whose function `check` panics if an input shows a
/// fault, and otherwise returns whether the input is valid.
macro_rules! targets {
    ($($name:ident),*) => {
        const TARGETS: &[(&str, Check)] = &[$((stringify!($name), targets::$name::check)),*];

        #[cfg(test)]
        mod the_corpus_is_replayed {
            $(#[test]
            fn $name() {
                super::replay(stringify!($name), super::targets::$name::check);
            })*
        }
    };
}

mod targets;

// The broker's table of APIs names its handlers by this path.
use targets::frame::node;

type Check = fn(&[u8]) -> bool;

targets!(avro, batch, certificates, frame, http, json_schema, key_store, protobuf, sasl, token);

#[cfg(not(test))]
libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    static CHECK: std::sync::LazyLock<Check> = std::sync::LazyLock::new(|| {
        let name = std::env::var("OTTLA_FUZZ_TARGET").unwrap_or_default();
        TARGETS.iter().find(|(known, _)| *known == name).expect("OTTLA_FUZZ_TARGET should name a target").1
    });
    CHECK(data);
});

#[cfg(test)]
const CORPUS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../fuzz/corpus");

/// Checks all inputs of a target. Those named `valid-*` must be valid, or the fuzzer would start far from success.
#[cfg(test)]
fn replay(target: &str, check: Check) {
    let mut has_valid = false;
    for file in std::fs::read_dir(format!("{CORPUS}/{target}")).unwrap() {
        let file = file.unwrap();
        eprintln!("{}", file.path().display());
        let is_valid = check(&std::fs::read(file.path()).unwrap());
        assert!(is_valid || !file.file_name().to_string_lossy().starts_with("valid-"), "the input should be valid");
        has_valid |= is_valid;
    }
    assert!(has_valid, "no input is valid");
}

#[test]
fn every_corpus_has_a_target() {
    for folder in std::fs::read_dir(CORPUS).unwrap() {
        let name = folder.unwrap().file_name();
        assert!(TARGETS.iter().any(|(target, _)| name == *target), "{name:?}");
    }
}
