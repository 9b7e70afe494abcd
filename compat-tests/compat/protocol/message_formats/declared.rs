//! Compares Ottla's own message and record definitions with Apache Kafka's schemas, field by field.

use anyhow::{Result, bail};
use wire::schema as ours;

use crate::compat::harness::Harness;
use crate::schema::{Field, FieldType, Schema, Schemas, Versions, plain};

/// A set of Ottla's declarations.
struct Set {
    layouts: &'static [ours::Layout],
    /// Selects the schemas of Kafka that `layouts` must declare.
    must_declare: fn(&Schema) -> bool,
}

const SETS: &[Set] = &[
    Set { layouts: metadata::Record::LAYOUTS, must_declare: |schema| schema.role == "metadata" },
    Set {
        layouts: groups::Record::LAYOUTS,
        must_declare: |schema| {
            is_record(schema)
                && !["ShareSnapshot", "ShareUpdate", "Transaction"].iter().any(|it| schema.name.starts_with(it))
        },
    },
    Set {
        layouts: share_state::Record::LAYOUTS,
        must_declare: |schema| ["ShareSnapshot", "ShareUpdate"].iter().any(|it| schema.name.starts_with(it)),
    },
    Set {
        layouts: transactions::Record::LAYOUTS,
        must_declare: |schema| is_record(schema) && schema.name.starts_with("Transaction"),
    },
    Set { layouts: wire::broker_heartbeat::LAYOUTS, must_declare: |_| false },
    Set { layouts: wire::messages::txn_offset_commit::LAYOUTS, must_declare: |_| false },
    Set { layouts: wire::messages::unregister_controller::LAYOUTS, must_declare: |_| false },
    Set { layouts: wire::txn_markers::LAYOUTS, must_declare: |_| false },
];

/// Returns true for the key or the value of a coordinator's record.
fn is_record(schema: &Schema) -> bool {
    schema.role.starts_with("coordinator-")
}

pub fn run(_: &Harness, _: &str) -> Result<String> {
    let schemas = Schemas::kafka()?;
    let mut faults = Vec::new();
    let mut count = 0;
    for set in SETS {
        for layout in set.layouts {
            count += 1;
            match schemas.get(layout.name) {
                Some(schema) => message(layout, schema, &mut faults),
                None => faults.push(format!("Apache Kafka has no {}", layout.name)),
            }
        }
        let of_role = schemas.all().filter(|schema| (set.must_declare)(schema));
        let missing = of_role.filter(|schema| set.layouts.iter().all(|layout| layout.name != schema.name));
        faults.extend(missing.map(|schema| format!("{} is not declared", schema.name)));
    }
    if !faults.is_empty() {
        bail!("{}", faults.join("\n"));
    }
    Ok(format!("{count} declarations match Apache Kafka's schemas field by field"))
}

fn message(layout: &ours::Layout, schema: &Schema, faults: &mut Vec<String>) {
    let mut same = |what: &str, ours: String, theirs: String| {
        if ours != theirs {
            faults.push(format!("{}: {what} is {ours}, Apache Kafka has {theirs}", layout.name));
        }
    };
    same("its key", layout.key.to_string(), schema.key.unwrap_or(-1).to_string());
    same("its version range", range(layout.versions), format!("{:?}", schema.versions));
    same("its flexible version range", range(layout.flexible), format!("{:?}", schema.flexible));
    fields(layout, layout.name, &schema.fields, faults);
}

fn fields(layout: &ours::Layout, path: &str, theirs: &[Field], faults: &mut Vec<String>) {
    let names = |names: &mut dyn Iterator<Item = String>| names.collect::<Vec<_>>().join(" ");
    let (mine, other) = (
        names(&mut layout.fields.iter().map(|it| plain(it.name))),
        names(&mut theirs.iter().map(|it| plain(&it.name))),
    );
    if mine != other {
        faults.push(format!("{path}: its fields are {mine}, Apache Kafka has {other}"));
        return;
    }
    for (mine, other) in layout.fields.iter().zip(theirs) {
        let at = format!("{path}.{}", mine.name);
        let mut same = |what: &str, mine: String, other: String| {
            if mine != other {
                faults.push(format!("{at}: {what} is {mine}, Apache Kafka has {other}"));
            }
        };
        // If two messages of a module define a structure differently, the later one has its message's name before it.
        let (kind, expected) = (kind_of_ours(&mine.kind), kind_of_theirs(&other.kind));
        let message = path.split('.').next().unwrap_or_default();
        if kind.replacen(message, "", 1) != expected {
            same("its type", kind, expected);
        }
        same("its version range", range(mine.versions), format!("{:?}", other.versions));
        same("its tag", format!("{:?}", mine.tag), format!("{:?}", other.tag));
        if other.tag.is_some() {
            same("its tagged version range", range(mine.versions), format!("{:?}", other.tagged));
        }
        same("its nullable version range", range(mine.nullable), format!("{:?}", other.nullable));
        same("ignorable", mine.ignorable.to_string(), other.ignorable.to_string());
        if let Some(default) = default(other) {
            same("its default", number((mine.default)()), default);
        }
        if let (Some(inner), Some(theirs)) = (inside(&mine.kind), inside_theirs(&other.kind)) {
            fields(inner, &at, theirs, faults);
        }
    }
}

/// Strips the newtype from a value in debug notation: `NodeId(-1)` becomes `-1`.
fn number(text: String) -> String {
    match text.split_once('(') {
        Some((name, rest)) if name.chars().all(char::is_alphanumeric) && name != "Some" => {
            rest.trim_end_matches(')').to_owned()
        }
        _ => text,
    }
}

/// Returns the default of a field in Rust's debug notation, or `None` if the schema has none that can be compared.
fn default(field: &Field) -> Option<String> {
    match (&field.kind, field.default.as_str()) {
        (_, "null") => Some("None".to_owned()),
        (_, "") if field.nullable != Versions::NONE => None,
        (FieldType::Array(_), "") => Some("[]".to_owned()),
        (FieldType::Text, text) => Some(format!("{text:?}")),
        (FieldType::Bool, "") => Some("false".to_owned()),
        (FieldType::Int(..), "") => Some("0".to_owned()),
        (_, "") => None,
        (_, text) => Some(text.to_owned()),
    }
}

fn range(versions: ours::Versions) -> String {
    format!("{:?}", Versions { min: versions.min, max: versions.max })
}

fn kind_of_ours(kind: &ours::Kind) -> String {
    match kind {
        ours::Kind::Array(inner) => format!("[]{}", kind_of_ours(inner)),
        ours::Kind::Struct(layout) => layout.name.to_owned(),
        simple => format!("{simple:?}").to_lowercase(),
    }
}

fn kind_of_theirs(kind: &FieldType) -> String {
    match kind {
        FieldType::Bool => "bool".to_owned(),
        FieldType::Int(bytes, signed) => format!("{}int{}", if *signed { "" } else { "u" }, 8 * bytes),
        FieldType::Float => "float64".to_owned(),
        FieldType::Uuid => "uuid".to_owned(),
        FieldType::Text => "string".to_owned(),
        FieldType::Bytes => "bytes".to_owned(),
        FieldType::Array(inner) => format!("[]{}", kind_of_theirs(inner)),
        FieldType::Struct(name, _) => name.clone(),
    }
}

fn inside(kind: &ours::Kind) -> Option<&'static ours::Layout> {
    match kind {
        ours::Kind::Array(ours::Kind::Struct(inner)) | ours::Kind::Struct(inner) => Some(inner),
        _ => None,
    }
}

fn inside_theirs(kind: &FieldType) -> Option<&[Field]> {
    match kind {
        FieldType::Array(inner) => inside_theirs(inner),
        FieldType::Struct(_, fields) => Some(fields),
        _ => None,
    }
}
