//! What the targets for the three formats of schemas share. An input is a text; what follows a zero byte in it is a
//! dependency with the name `d`.

use schemas::{Dependency, Format, Schema};

pub fn check(format: Format, data: &[u8]) -> bool {
    let Ok(input) = str::from_utf8(data) else { return false };
    match input.split_once('\0') {
        Some((text, other)) => check_text(format, text, &[Dependency { name: "d", text: other }]),
        None => check_text(format, input, &[]),
    }
}

pub fn check_text(format: Format, text: &str, dependencies: &[Dependency<'_>]) -> bool {
    // Each of these may exceed a limit, and none may panic.
    if let Ok(stored) = Schema::parse_stored(format, text, dependencies) {
        let _ = (stored.problems_reading(&stored), stored.formatted("serialized"), stored.formatted("resolved"));
        let _ = (stored.layout(), stored.stored_forms(), stored.sought_forms(true));
    }
    let Ok(schema) = Schema::parse(format, text, dependencies) else { return false };
    let stored = Schema::parse_stored(format, schema.text(), dependencies).expect("a stored text should be readable");
    assert_eq!(stored.text(), schema.text(), "a stored text should be printed as it is");
    true
}
