//! Typed values of configuration keys, parsed and printed the same way as in Kafka.

use std::collections::BTreeSet;

use crate::{ConfigError, ConfigType, Default, Key, number};

/// A typed value (`ConfigDef.parseType`).
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// BOOLEAN.
    Bool(bool),
    /// STRING, CLASS or PASSWORD, trimmed.
    Text(String),
    /// SHORT, INT or LONG, within the bounds of the type.
    Whole(i64),
    /// DOUBLE.
    Double(f64),
    /// LIST, with trimmed entries. As in Kafka, duplicates are removed only if the key has a list validator.
    List(Vec<String>),
}

impl Key {
    /// Parses and validates a value of this key. Error messages refer to the key as `name`, which may include a
    /// listener prefix.
    ///
    /// # Errors
    /// [`ConfigError`] with the message of Kafka's `ConfigException`.
    pub fn parse_as(&self, name: &str, text: &str) -> Result<Value, ConfigError> {
        let value = self.read(name, text)?;
        self.validator.ensure_valid(name, Some(&value))?;
        Ok(value)
    }

    /// Parses and validates a value of this key.
    ///
    /// # Errors
    /// As [`Self::parse_as`].
    pub fn parse(&self, text: &str) -> Result<Value, ConfigError> {
        self.parse_as(self.name, text)
    }

    /// Returns the typed default; `None` if it is null or the key is required.
    pub fn default_value(&self) -> Option<Value> {
        match self.default {
            Default::Is(text) => self.read(self.name, text).ok(),
            Default::Null | Default::Required => None,
        }
    }

    /// Parses a value as the key's type, without running the validator.
    fn read(&self, name: &str, text: &str) -> Result<Value, ConfigError> {
        let trimmed = model::java_trim(text);
        let not_a_number = || ConfigError::invalid(name, text, format!("Not a number of type {}", self.kind.name()));
        let integer = |min: i64, max: i64| match trimmed.parse::<i64>() {
            Ok(n) if (min..=max).contains(&n) => Ok(Value::Whole(n)),
            _ => Err(not_a_number()),
        };
        match self.kind {
            ConfigType::Boolean if trimmed.eq_ignore_ascii_case("true") => Ok(Value::Bool(true)),
            ConfigType::Boolean if trimmed.eq_ignore_ascii_case("false") => Ok(Value::Bool(false)),
            ConfigType::Boolean => Err(ConfigError::invalid(name, text, "Expected value to be either true or false")),
            // Apache Kafka would try to load the class. Here any non-empty name is accepted; rejecting an unsupported
            // class is up to the code that uses the key.
            ConfigType::Class if trimmed.is_empty() => {
                Err(ConfigError::invalid(name, text, format!("Class {text} could not be found.")))
            }
            ConfigType::String | ConfigType::Class | ConfigType::Password => Ok(Value::Text(trimmed.to_owned())),
            ConfigType::Short => integer(i16::MIN.into(), i16::MAX.into()),
            ConfigType::Int => integer(i32::MIN.into(), i32::MAX.into()),
            ConfigType::Long => integer(i64::MIN, i64::MAX),
            ConfigType::Double => number::parse_double(trimmed).map(Value::Double).ok_or_else(not_a_number),
            ConfigType::List => Ok(Value::List(self.split(trimmed))),
        }
    }

    fn split(&self, trimmed: &str) -> Vec<String> {
        if trimmed.is_empty() {
            return Vec::new();
        }
        let dedup = matches!(self.validator, crate::Validator::List { .. });
        let mut seen = BTreeSet::new();
        trimmed.split(',').map(str::trim).filter(|entry| !dedup || seen.insert(*entry)).map(str::to_owned).collect()
    }
}

impl Value {
    /// Returns the string of a STRING, CLASS or PASSWORD.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the entries of a LIST.
    pub fn as_list(&self) -> Option<&[String]> {
        match self {
            Self::List(list) => Some(list),
            _ => None,
        }
    }

    /// Returns the value of a SHORT, INT or LONG.
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Self::Whole(n) => Some(*n),
            _ => None,
        }
    }

    /// Returns the value of a SHORT, INT, LONG or DOUBLE.
    pub fn as_f64(&self) -> Option<f64> {
        match self {
            Self::Whole(n) => Some(*n as f64),
            Self::Double(n) => Some(*n),
            _ => None,
        }
    }

    /// Returns the value of a BOOLEAN.
    pub fn as_bool(&self) -> Option<bool> {
        match self {
            Self::Bool(b) => Some(*b),
            _ => None,
        }
    }

    /// Formats the value for error messages. Lists are printed as `[a, b]`, as in Kafka.
    pub(crate) fn for_error(&self) -> String {
        match self {
            Self::List(list) => format!("[{}]", list.join(", ")),
            other => other.to_string(),
        }
    }
}

/// Formats the value for DescribeConfigs (`ConfigDef.convertToString`): lists are joined with commas, booleans are in
/// lower case.
impl std::fmt::Display for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Bool(b) => write!(f, "{b}"),
            Self::Text(text) => f.write_str(text),
            Self::Whole(n) => write!(f, "{n}"),
            Self::Double(n) => f.write_str(&number::java_double(*n)),
            Self::List(list) => f.write_str(&list.join(",")),
        }
    }
}

/// A Rust type that a [`Value`] can be converted to, for the fields of a typed configuration.
pub(crate) trait FromValue: Sized {
    /// Converts the value; `None` if it has the wrong type, is out of range, or is null and `Self` is not an `Option`.
    fn from_value(value: Option<&Value>) -> Option<Self>;
}

macro_rules! from_value {
    ($( $type:ty: $value:ident => $read:expr; )*) => { $(
        impl FromValue for $type {
            fn from_value($value: Option<&Value>) -> Option<Self> {
                let $value = $value?;
                $read
            }
        }
    )* };
}

from_value! {
    bool: value => value.as_bool();
    i16: value => value.as_i64()?.try_into().ok();
    i32: value => value.as_i64()?.try_into().ok();
    i64: value => value.as_i64();
    f64: value => value.as_f64();
    String: value => value.as_str().map(str::to_owned);
    Vec<String>: value => value.as_list().map(<[String]>::to_vec);
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: Option<&Value>) -> Option<Self> {
        match value {
            None => Some(None),
            some => T::from_value(some).map(Some),
        }
    }
}
