//! Tests that no name in `released.txt` disappears by accident.
//!
//! The file lists commands, flags, JSON fields, settings, metrics and requests; `tests/tools/routes.rs` lists the
//! routes. `UPDATE_EXPECT=1` adds new names to the file, and never removes one. To remove a name on purpose, delete its
//! line, and add an upgrade step to the changelog.

use std::collections::BTreeSet;

use clap::CommandFactory;
use config::Scope;
use serde_json::Value;
use telemetry::Naming;

use crate::args::Args;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/released.txt");

fn released() -> BTreeSet<String> {
    std::fs::read_to_string(FILE).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn no_released_name_disappears() {
    let mut names = BTreeSet::new();
    commands(&Args::command(), "ottla", &mut names);
    // A test of `tools` keeps this file equal to the types that the commands print.
    let schemas: Value = serde_json::from_str(include_str!("../../docs/json-schemas.json")).unwrap();
    for (command, schema) in schemas["commands"].as_object().unwrap() {
        json_fields(schema, &schemas, &format!("json {command} "), &mut names);
    }
    for scope in [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics] {
        names.extend(config::keys(scope).map(|key| format!("setting {scope:?} {}", key.name)));
    }
    names.extend(config::own_keys().map(|key| format!("setting Broker {}", key.name)));
    for naming in [Naming::Strimzi, Naming::Confluent, Naming::Bitnami, Naming::Reporter] {
        names.extend(telemetry::metrics::ALL.iter().map(|metric| format!("metric {naming:?} {}", metric.name(naming))));
    }
    for api in broker::apis::APIS {
        names.extend((api.min..=api.max).map(|version| format!("request {:?} {version}", api.key)));
    }

    let released = released();
    let gone: Vec<_> = released.difference(&names).collect();
    assert!(
        gone.is_empty(),
        "these are gone; if that is intended, delete their lines and add an upgrade step: {gone:#?}"
    );
    let new: Vec<_> = names.difference(&released).collect();
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(FILE, released.union(&names).flat_map(|name| [name, "\n"]).collect::<String>()).unwrap();
    } else {
        assert!(new.is_empty(), "run this test with UPDATE_EXPECT=1 to add these to {FILE}: {new:#?}");
    }
}

fn commands(command: &clap::Command, path: &str, names: &mut BTreeSet<String>) {
    names.insert(format!("command {path}"));
    for (position, _) in (1..).zip(command.get_positionals()) {
        names.insert(format!("flag {path} ARGUMENT-{position}"));
    }
    for arg in command.get_arguments() {
        let long = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
        let short = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
        let flags = long.map(|long| format!("--{long}")).chain(short.map(|short| format!("-{short}")));
        names.extend(flags.map(|flag| format!("flag {path} {flag}")));
        if arg.get_action().takes_values() {
            let flag = arg.get_long().map_or_else(String::new, |long| format!("--{long}="));
            names.extend(arg.get_possible_values().iter().map(|it| format!("flag {path} {flag}{}", it.get_name())));
        }
    }
    // `ottla run` starts its own program with these commands, so they are no promise.
    for subcommand in command.get_subcommands().filter(|it| !it.get_name().starts_with("run-")) {
        names.extend(subcommand.get_all_aliases().map(|alias| format!("command {path} {alias}")));
        commands(subcommand, &format!("{path} {}", subcommand.get_name()), names);
    }
}

/// Adds the path of every field of a JSON Schema.
fn json_fields(schema: &Value, root: &Value, path: &str, names: &mut BTreeSet<String>) {
    if let Some(reference) = schema["$ref"].as_str() {
        json_fields(root.pointer(reference.trim_start_matches('#')).unwrap(), root, path, names);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        names.insert(format!("{path}.{name}"));
        json_fields(field, root, &format!("{path}.{name}"), names);
    }
    for elements in [&schema["items"], &schema["additionalProperties"]].into_iter().filter(|it| it.is_object()) {
        json_fields(elements, root, &format!("{path}[]"), names);
    }
    for variant in ["anyOf", "oneOf", "allOf"].iter().filter_map(|key| schema[key].as_array()).flatten() {
        json_fields(variant, root, path, names);
    }
}
