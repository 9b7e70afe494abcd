//! The files that can be imported without a reference. They are never served, so most only name their types.

use std::sync::LazyLock;

use prost_reflect::DescriptorPool;
use prost_reflect::prost::Message as _;

use super::tree::File;
use super::{Index, decode, link, parser};
use crate::limits::Budget;

/// The file that defines the standard options.
pub static DESCRIPTOR: LazyLock<Option<File>> = LazyLock::new(|| {
    let mut file = file("google/protobuf/descriptor.proto")?;
    link::link(&mut file, &mut [], &Budget::default()).ok()?;
    Some(file)
});

const META: &str = r#"
    package confluent;
    import "google/protobuf/descriptor.proto";
    message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
    message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
    extend google.protobuf.FileOptions { Meta file_meta = 1088; }
    extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
    extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
    extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
    extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }
"#;

pub fn file(path: &str) -> Option<File> {
    let budget = &Budget::default();
    if path.starts_with("google/protobuf/") {
        let bytes = DescriptorPool::global().get_file_by_name(path)?.file_descriptor_proto().encode_to_vec();
        return decode::file(&bytes, &Index::default(), budget).ok();
    }
    let text = match path.strip_suffix(".proto")? {
        "confluent/meta" => META,
        // Older Python clients have the plural.
        "confluent/type/decimal" | "confluent/types/decimal" => "package confluent.type; message Decimal {}",
        "confluent/type/variant" => "package confluent.type; message Variant {}",
        other => &format!("package google.type; {}", common_types(other.strip_prefix("google/type/")?)?),
    };
    parser::parse(text, budget).ok()
}

fn common_types(file: &str) -> Option<&'static str> {
    Some(match file {
        "calendar_period" => "enum CalendarPeriod {}",
        "color" => "message Color {}",
        "date" => "message Date {}",
        "datetime" => "message DateTime {} message TimeZone {}",
        "dayofweek" => "enum DayOfWeek {}",
        "decimal" => "message Decimal {}",
        "expr" => "message Expr {}",
        "fraction" => "message Fraction {}",
        "interval" => "message Interval {}",
        "latlng" => "message LatLng {}",
        "localized_text" => "message LocalizedText {}",
        "money" => "message Money {}",
        "month" => "enum Month {}",
        "phone_number" => "message PhoneNumber { message ShortCode {} }",
        "postal_address" => "message PostalAddress {}",
        "quaternion" => "message Quaternion {}",
        "timeofday" => "message TimeOfDay {}",
        _ => return None,
    })
}
