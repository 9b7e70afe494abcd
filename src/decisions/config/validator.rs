//! Validators of single values, with Kafka's error messages (`ConfigDef.Validator` and its implementations).

use crate::address;
use crate::value::Value;
use crate::{ConfigError, number};

/// The condition that a value must satisfy beyond its type (`ConfigDef.Validator`).
#[derive(Clone, Copy, Debug)]
pub enum Validator {
    /// Any value.
    Any,
    /// A number between two bounds, both inclusive.
    Range(Option<f64>, Option<f64>),
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// One of these strings, ignoring case.
    OneOfAnyCase(&'static [&'static str]),
    /// A list (`ConfigDef.ValidList`). Duplicates are removed before validation.
    List {
        /// The valid entries; empty if any entry is valid.
        of: &'static [&'static str],
        /// True if the list may be empty.
        empty: bool,
        /// True if the value may be null.
        null: bool,
    },
    /// A non-empty string, or null.
    NonEmpty,
    /// Any string, but not null.
    NonNull,
    /// `-1` or a gzip compression level (1 to 9).
    GzipLevel,
    /// `id@host:port` entries.
    QuorumVoters,
    /// `host:port` entries.
    BootstrapServers,
    /// Either `*`, or a list of `partition:broker` entries.
    ThrottledReplicas,
    /// `latest`, `earliest` or `by_duration:` with an ISO 8601 duration.
    OffsetReset,
}

pub(crate) const fn any() -> Validator {
    Validator::Any
}

pub(crate) const fn at_least(min: i32) -> Validator {
    Validator::Range(Some(min as f64), None)
}

pub(crate) const fn between(min: f64, max: f64) -> Validator {
    Validator::Range(Some(min), Some(max))
}

/// Returns a validator that accepts any list of non-empty entries.
pub(crate) const fn list() -> Validator {
    Validator::List { of: &[], empty: true, null: false }
}

impl Validator {
    /// Validates the value of the key `name`.
    ///
    /// # Errors
    /// [`ConfigError`] with the message of Kafka's `ConfigException`.
    pub fn ensure_valid(&self, name: &str, value: Option<&Value>) -> Result<(), ConfigError> {
        let Some(value) = value else { return self.ensure_null_allowed(name) };
        let reject = |why: String| Err(ConfigError::invalid(name, value.for_error(), why));
        let text = || value.as_str().unwrap_or_default();
        match *self {
            Self::Any | Self::NonNull => Ok(()),
            Self::Range(min, max) => {
                let number = value.as_f64().unwrap_or(f64::NAN);
                match (min, max) {
                    (Some(min), _) if number < min => reject(format!("Value must be at least {}", number::plain(min))),
                    (_, Some(max)) if number > max => {
                        reject(format!("Value must be no more than {}", number::plain(max)))
                    }
                    _ => Ok(()),
                }
            }
            Self::OneOf(allowed) => match allowed.contains(&text()) {
                true => Ok(()),
                false => reject(format!("String must be one of: {}", allowed.join(", "))),
            },
            Self::OneOfAnyCase(allowed) => match allowed.iter().any(|a| a.eq_ignore_ascii_case(text())) {
                true => Ok(()),
                false => reject(format!("String must be one of (case insensitive): {}", allowed.join(", "))),
            },
            Self::List { of, empty, .. } => ensure_list(name, value.as_list().unwrap_or_default(), of, empty),
            Self::NonEmpty if text().is_empty() => reject("String must be non-empty".into()),
            Self::NonEmpty => Ok(()),
            Self::GzipLevel => match value.as_f64().unwrap_or_default() as i64 {
                -1 | 1..=9 => Ok(()),
                _ => reject("Value must be between 1 and 9 or equal to -1".into()),
            },
            Self::QuorumVoters => value.as_list().unwrap_or_default().iter().try_for_each(|e| {
                address::Voter::parse(e)?;
                Ok(())
            }),
            Self::BootstrapServers => value.as_list().unwrap_or_default().iter().try_for_each(|e| {
                address::bootstrap_server(e)?;
                Ok(())
            }),
            Self::ThrottledReplicas => match throttled_replicas(value.as_list().unwrap_or_default()) {
                true => Ok(()),
                false => reject(format!(
                    "{name} must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],..."
                )),
            },
            Self::OffsetReset => match crate::OffsetReset::parse(text()).is_some() {
                true => Ok(()),
                false => reject(format!(
                    "Invalid value `{}` for configuration {name}. The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.",
                    text()
                )),
            },
        }
    }

    fn ensure_null_allowed(&self, name: &str) -> Result<(), ConfigError> {
        match self {
            Self::Range(..) | Self::GzipLevel => Err(ConfigError::invalid(name, "null", "Value must be non-null")),
            Self::List { null: false, .. } => {
                Err(ConfigError::Rule(format!("Configuration '{name}' values must not be null.")))
            }
            Self::NonNull => Err(ConfigError::invalid(name, "null", "entry must be non null")),
            _ => Ok(()),
        }
    }
}

/// Describes the valid values as Kafka's documentation does; `-` if any value is valid.
impl std::fmt::Display for Validator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = |of: &[&str]| format!("[{}]", of.join(", "));
        match self {
            Self::Any => f.write_str("-"),
            Self::Range(min, max) => {
                let min = min.map(|n| number::plain(n) + ",").unwrap_or_default();
                let max = max.map(|n| format!(",{}", number::plain(n))).unwrap_or_default();
                write!(f, "[{min}...{max}]")
            }
            Self::OneOf(of) => f.write_str(&names(of)),
            Self::OneOfAnyCase(of) => write!(f, "(case insensitive) {}", names(of)),
            Self::List { of: [], .. } => Ok(()),
            Self::List { of, .. } => f.write_str(&names(of)),
            Self::NonEmpty => f.write_str("non-empty string"),
            Self::NonNull => f.write_str("non-null string"),
            Self::GzipLevel => f.write_str("[1,...,9] or -1"),
            Self::QuorumVoters | Self::BootstrapServers => f.write_str("non-empty list"),
            Self::ThrottledReplicas => f.write_str("[partitionId]:[brokerId],[partitionId]:[brokerId],..."),
            Self::OffsetReset => f.write_str("[latest, earliest, by_duration:PnDTnHnMn.nS]"),
        }
    }
}

/// Validates the entries of a list (`ConfigDef.ValidList`). The caller has already removed duplicates.
fn ensure_list(name: &str, list: &[String], of: &[&str], empty: bool) -> Result<(), ConfigError> {
    if list.is_empty() && !empty {
        let valid = if of.is_empty() { "any non-empty value".to_owned() } else { format!("[{}]", of.join(", ")) };
        return Err(ConfigError::Rule(format!(
            "Configuration '{name}' must not be empty. Valid values include: {valid}"
        )));
    }
    for entry in list {
        if entry.is_empty() {
            return Err(ConfigError::Rule(format!("Configuration '{name}' values must not be empty.")));
        }
        if !of.is_empty() && !of.contains(&entry.as_str()) {
            return Err(ConfigError::invalid(name, entry, format!("String must be one of: {}", of.join(", "))));
        }
    }
    Ok(())
}

fn throttled_replicas(list: &[String]) -> bool {
    let digits = |s: &str| !s.is_empty() && s.bytes().all(|b| b.is_ascii_digit());
    let pair = |s: &str| s.is_empty() || s.split_once(':').is_some_and(|(p, b)| digits(p) && digits(b));
    list.iter().all(|e| pair(e.trim())) || list.iter().map(|e| e.trim()).collect::<String>() == "*"
}
