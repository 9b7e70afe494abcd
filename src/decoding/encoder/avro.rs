//! Writes JSON as an Avro value.

mod logical;

use apache_avro::schema::{DecimalSchema, InnerDecimalSchema, RecordSchema, SchemaKind, UuidSchema};
use apache_avro::{Schema as Type, Uuid};

use super::tree::Json;
use super::{EncodeError, Encoded, check_size, write_zigzag};
use crate::avro::Schema;
use crate::output::MAX_DEPTH;

/// Reading this much text counts as one step.
const STEP_BYTES: usize = 16;

pub fn write(schema: &Schema, json: &Json<'_>, max_steps: usize, out: &mut Vec<u8>) -> Encoded {
    let mut writer = Writer { schema, out, steps_left: max_steps, is_in_default: false };
    let written = writer.value(&schema.root, json, 0);
    if writer.steps_left == 0 { Err(EncodeError::too_complex()) } else { written }
}

struct Writer<'a> {
    schema: &'a Schema,
    out: &'a mut Vec<u8>,
    steps_left: usize,
    /// A default has the form of the underlying type, not of the logical one.
    is_in_default: bool,
}

impl Writer<'_> {
    fn spend(&mut self, steps: usize) -> Encoded {
        self.steps_left = self.steps_left.saturating_sub(steps);
        if self.steps_left == 0 { Err(EncodeError::too_complex()) } else { check_size(self.out) }
    }

    fn value(&mut self, schema: &Type, json: &Json<'_>, depth: usize) -> Encoded {
        self.spend(match json {
            _ if depth > MAX_DEPTH => usize::MAX,
            Json::String(text) => 1 + text.len() / STEP_BYTES,
            Json::Number(digits) => 1 + digits.len() / STEP_BYTES,
            _ => 1,
        })?;
        let schema = match schema {
            Type::Ref { name } => self.schema.named(name).ok_or_else(|| EncodeError::new("its type is unknown"))?,
            other => other,
        };
        let count = match schema {
            Type::Union(union) => return self.union(union.variants(), json, depth),
            Type::Record(record) => return self.record(record, json, depth + 1),
            Type::Array(array) => {
                let items = json.array()?;
                write_zigzag(items.len() as i64, self.out);
                for (index, item) in items.iter().enumerate() {
                    self.value(&array.items, item, depth + 1).map_err(|error| error.within(index))?;
                }
                items.len()
            }
            Type::Map(map) => {
                let members = json.object()?;
                write_zigzag(members.len() as i64, self.out);
                for (name, value) in members {
                    write_bytes(name.as_bytes(), self.out);
                    self.value(&map.types, value, depth + 1).map_err(|error| error.within(name))?;
                }
                members.len()
            }
            _ => return scalar(schema, json, self.is_in_default, self.out),
        };
        // An empty block ends an array or a map.
        self.out.extend((count > 0).then_some(0));
        Ok(())
    }

    fn record(&mut self, record: &RecordSchema, json: &Json<'_>, depth: usize) -> Encoded {
        let members = json.object()?;
        self.spend(members.len().min(record.fields.len()))?;
        if let Some(name) = members.keys().find(|name| !record.lookup.contains_key(*name)) {
            return Err(EncodeError::new(format!("{} has no such field", record.name)).within(name));
        }
        for field in &record.fields {
            let written = match (members.get(&field.name), Schema::default_of(field)) {
                (Some(value), _) => self.value(&field.schema, value, depth),
                (None, Some(default)) => self.default(&field.schema, default, depth),
                (None, None) => Err(EncodeError::new("it is missing, and has no default")),
            };
            written.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    fn default(&mut self, schema: &Type, text: &str, depth: usize) -> Encoded {
        self.spend(text.len() / STEP_BYTES)?;
        let json = Json::parse(text)?;
        let was_in_default = std::mem::replace(&mut self.is_in_default, true);
        let written = self.value(schema, &json, depth);
        self.is_in_default = was_in_default;
        written
    }

    /// Writes the first branch that takes the value. Failing that, `{"TYPE": VALUE}` names one, as in Avro's own JSON.
    fn union(&mut self, branches: &[Type], json: &Json<'_>, depth: usize) -> Encoded {
        self.spend(branches.len())?;
        let mut attempts = Vec::from_iter(branches.iter().enumerate().map(|(index, branch)| (index, branch, json)));
        if !self.is_in_default {
            // These would round a number, or take text for bytes, which another branch may keep as it is.
            attempts.sort_by_key(|(_, branch, _)| match branch {
                Type::Double | Type::Bytes | Type::Fixed(_) => 1,
                Type::Float => 2,
                _ => 0,
            });
        }
        if let Json::Object(members) = json
            && let (1, Some((name, value))) = (members.len(), members.first())
            && let Some(index) = branches.iter().position(|branch| branch_name(branch) == *name)
        {
            attempts.push((index, &branches[index], value));
        }
        let (start, mut errors) = (self.out.len(), Vec::new());
        for (index, branch, json) in attempts {
            write_zigzag(index as i64, self.out);
            match self.value(branch, json, depth) {
                Ok(()) => return Ok(()),
                Err(_) if matches!(branch, Type::Null) => {}
                Err(error) => errors.push(error),
            }
            self.out.truncate(start);
        }
        // The branch that got furthest is most likely the one that was meant.
        let is_only = errors.len() == 1;
        Err(match errors.into_iter().max_by_key(|error| error.path.len()) {
            Some(error) if is_only || !error.path.is_empty() => error,
            _ => json.is_not(&Vec::from_iter(branches.iter().map(branch_name)).join(" or ")),
        })
    }
}

/// Returns the name of a named type, or else that of the underlying one.
fn branch_name(schema: &Type) -> String {
    if let Some(name) = schema.name() {
        return name.fullname(None);
    }
    let kind = match schema {
        Type::Date | Type::TimeMillis => SchemaKind::Int,
        Type::TimeMicros | Type::TimestampMillis | Type::TimestampMicros | Type::TimestampNanos => SchemaKind::Long,
        Type::LocalTimestampMillis | Type::LocalTimestampMicros | Type::LocalTimestampNanos => SchemaKind::Long,
        Type::Uuid(UuidSchema::String) => SchemaKind::String,
        Type::Uuid(_) | Type::Decimal(_) | Type::BigDecimal => SchemaKind::Bytes,
        other => other.into(),
    };
    format!("{kind:?}").to_lowercase()
}

fn scalar(schema: &Type, json: &Json<'_>, is_default: bool, out: &mut Vec<u8>) -> Encoded {
    let uuid = || Uuid::parse_str(json.string()?).map_err(|_| json.is_not("a UUID"));
    match schema {
        Type::Null if matches!(json, Json::Null) => {}
        Type::Null => return Err(json.is_not("null")),
        Type::Boolean => out.push(json.boolean()?.into()),
        Type::Int => write_zigzag(json.integer::<i32>()?.into(), out),
        Type::Long => write_zigzag(json.integer()?, out),
        Type::Float => out.extend(json.float::<f32>()?.to_le_bytes()),
        Type::Double => out.extend(json.float::<f64>()?.to_le_bytes()),
        Type::Uuid(UuidSchema::String) if !is_default => write_bytes(uuid()?.to_string().as_bytes(), out),
        Type::Uuid(UuidSchema::Fixed(_)) if !is_default => out.extend(uuid()?.as_bytes()),
        Type::Decimal(decimal) if !is_default => logical::decimal(decimal, json, out)?,
        Type::BigDecimal if !is_default => logical::big_decimal(json, out)?,
        Type::Duration(_) if !is_default => logical::duration(json, out)?,
        Type::String | Type::Uuid(UuidSchema::String) => write_bytes(json.string()?.as_bytes(), out),
        Type::Fixed(fixed)
        | Type::Duration(fixed)
        | Type::Uuid(UuidSchema::Fixed(fixed))
        | Type::Decimal(DecimalSchema { inner: InnerDecimalSchema::Fixed(fixed), .. }) => match binary(json)? {
            bytes if bytes.len() == fixed.size => out.extend(bytes),
            _ => return Err(json.is_not(&format!("{} bytes long", fixed.size))),
        },
        Type::Bytes | Type::Uuid(_) | Type::Decimal(_) | Type::BigDecimal => write_bytes(&binary(json)?, out),
        Type::Enum(definition) => {
            let (wanted, symbols) = (json.string()?, &definition.symbols);
            let Some(index) = symbols.iter().position(|symbol| symbol == wanted) else {
                return Err(json.is_not(&format!("one of {}", symbols[..symbols.len().min(100)].join(", "))));
            };
            write_zigzag(index as i64, out);
        }
        _ => write_zigzag(logical::time(schema, json)?, out),
    }
    Ok(())
}

fn binary(json: &Json<'_>) -> Encoded<Vec<u8>> {
    let bytes: Result<_, _> = json.string()?.chars().map(u8::try_from).collect();
    bytes.map_err(|_| json.is_not(r"bytes, which are the characters up to \u00ff"))
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_zigzag(bytes.len() as i64, out);
    out.extend(bytes);
}
