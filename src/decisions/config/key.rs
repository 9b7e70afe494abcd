//! The definition of a configuration key: name, type, default, validator, importance, update mode, documentation
//! (`ConfigDef.ConfigKey`).

use crate::validator::Validator;

/// The type of a value, with its number on the wire (`DescribeConfigsResponse.ConfigType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigType {
    /// `true` or `false`, ignoring case.
    Boolean = 1,
    /// A string, trimmed.
    String = 2,
    /// A signed 32-bit integer.
    Int = 3,
    /// A signed 16-bit integer.
    Short = 4,
    /// A signed 64-bit integer.
    Long = 5,
    /// A floating point number.
    Double = 6,
    /// Comma-separated strings.
    List = 7,
    /// The name of a Java class.
    Class = 8,
    /// A string that is never shown.
    Password = 9,
}

impl ConfigType {
    /// Returns Kafka's name of the type, as in `Not a number of type INT`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::String => "STRING",
            Self::Int => "INT",
            Self::Short => "SHORT",
            Self::Long => "LONG",
            Self::Double => "DOUBLE",
            Self::List => "LIST",
            Self::Class => "CLASS",
            Self::Password => "PASSWORD",
        }
    }

    /// Returns the type's code on the wire.
    pub const fn code(self) -> i8 {
        self as i8
    }
}

/// The value of a key that is not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Default {
    /// There is no default: the key must be set.
    Required,
    /// The default is null, which usually means that the value of another key is used instead.
    Null,
    /// This value, as written in a properties file.
    Is(&'static str),
}

/// The importance of a key (`ConfigDef.Importance`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Importance {
    /// Most operators set or check it.
    High,
    /// Some operators need it.
    Medium,
    /// Few operators need it.
    Low,
}

impl Importance {
    /// Returns Kafka's name of the importance.
    pub const fn name(self) -> &'static str {
        match self {
            Self::High => "HIGH",
            Self::Medium => "MEDIUM",
            Self::Low => "LOW",
        }
    }
}

/// The update mode of a key: whether a running broker accepts a new value (KIP-226, `DynamicBrokerConfig`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// Changeable only by a restart.
    ReadOnly,
    /// Changeable for each broker separately.
    PerBroker,
    /// Changeable for one broker, or for all brokers as a default.
    ClusterWide,
    /// Changeable at any time: the key belongs to a topic, a group or a client metrics subscription.
    Resource,
}

/// The kind of resource that a key belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// A broker: `server.properties` and dynamic broker configs.
    Broker,
    /// A topic.
    Topic,
    /// A group (KIP-848, KIP-932, KIP-1071).
    Group,
    /// A client metrics subscription (KIP-714).
    ClientMetrics,
}

/// A configuration key: one row of a table declared with `keys!` (`ConfigDef.ConfigKey`).
#[derive(Debug)]
pub struct Key {
    /// The name of the key.
    pub name: &'static str,
    /// The type.
    pub kind: ConfigType,
    /// The default.
    pub default: Default,
    /// The validator of its value.
    pub validator: Validator,
    /// The importance.
    pub importance: Importance,
    /// The update mode.
    pub update: Update,
    /// True for an internal key (`ConfigDef.defineInternal`). DescribeConfigs returns such a key only if it is set.
    pub internal: bool,
    /// The documentation, one or two sentences.
    pub doc: &'static str,
}

impl Key {
    /// Returns whether the value must never be shown.
    pub const fn is_sensitive(&self) -> bool {
        matches!(self.kind, ConfigType::Password)
    }

    /// Returns whether only a restart can change the key, so that AlterConfigs must reject it for a broker resource.
    pub const fn is_read_only(&self) -> bool {
        matches!(self.update, Update::ReadOnly)
    }
}

/// Declares a table with one row per key: `"name" Type default validator, Importance Update, "doc";`.
/// The default is `required`, `null` or a literal. `internal` after the update mode marks an internal key.
macro_rules! keys {
    ($( #[doc = $table:literal] )* $vis:vis $static:ident; $( $name:literal $kind:ident $default:tt $check:expr, $importance:ident $update:ident $($internal:ident)?, $doc:literal; )*) => {
        $( #[doc = $table] )*
        $vis static $static: &[$crate::Key] = &[$( $crate::Key {
            name: $name,
            kind: $crate::ConfigType::$kind,
            default: $crate::key::keys!(@default $default),
            validator: $check,
            importance: $crate::Importance::$importance,
            update: $crate::Update::$update,
            internal: $crate::key::keys!(@internal $($internal)?),
            doc: $doc,
        }, )*];
    };
    (@default required) => { $crate::Default::Required };
    (@default null) => { $crate::Default::Null };
    (@default $value:literal) => { $crate::Default::Is($value) };
    (@internal internal) => { true };
    (@internal) => { false };
}
pub(crate) use keys;
