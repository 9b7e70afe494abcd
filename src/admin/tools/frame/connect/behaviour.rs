//! The settings of a client's file that decide which records a command reads, where it writes them, and what it commits.
//!
//! People give the tools their application's own file. A command that such a setting applies to must obey it, or refuse
//! to run. Settings that only tune a client, such as `linger.ms`, are ignored.

use client::consumer::Position;
use config::Settings;

use crate::frame::error::ToolError;
use crate::frame::partitioner::Partitioner;

/// The classes of the Java client that hash keys with murmur2.
const DEFAULT_PARTITIONER_CLASSES: [&str; 2] = ["", "org.apache.kafka.clients.producer.internals.DefaultPartitioner"];

/// A client's settings. Each is parsed only when a command asks for it, so that the other commands can use the file.
/// Every method returns `None` if the file does not have the setting.
pub struct Behaviour {
    settings: Settings,
    /// The name of the file, for messages.
    source: String,
}

impl Behaviour {
    pub fn new(settings: Settings, source: String) -> Self {
        Self { settings, source }
    }

    /// Returns true if `isolation.level` is `read_committed`.
    pub fn is_read_committed(&self) -> Result<Option<bool>, ToolError> {
        self.parse("isolation.level", "use read_committed or read_uncommitted", |value| match value {
            "read_committed" => Some(true),
            "read_uncommitted" => Some(false),
            _ => None,
        })
    }

    /// Returns `enable.auto.commit`.
    pub fn commits(&self) -> Result<Option<bool>, ToolError> {
        self.parse("enable.auto.commit", "use true or false", |value| value.parse().ok())
    }

    /// Returns `auto.offset.reset`, for which librdkafka has more names than Java.
    pub fn offset_reset(&self) -> Result<Option<Position>, ToolError> {
        self.parse("auto.offset.reset", "name the start with --from", |value| match value {
            "earliest" | "smallest" | "beginning" => Some(Position::Earliest),
            "latest" | "largest" | "end" => Some(Position::Latest),
            _ => None,
        })
    }

    /// Returns librdkafka's `partitioner`. Refuses a `partitioner.class`, because we cannot run it.
    pub fn partitioner(&self) -> Result<Option<Partitioner>, ToolError> {
        const REMEDY: &str = "name a --partitioner or a --partition";
        const CLASS: &str = "partitioner.class";
        if self.settings.get(CLASS).is_some_and(|class| !DEFAULT_PARTITIONER_CLASSES.contains(&class.as_str())) {
            return Err(self.refusal(CLASS, REMEDY));
        }
        self.parse("partitioner", REMEDY, Partitioner::named)
    }

    /// Returns the error for a setting that the command cannot obey.
    pub fn refusal(&self, key: &str, remedy: &str) -> ToolError {
        let value = self.settings.get(key).map_or("", String::as_str);
        ToolError::Usage(format!("{}: {key}={value} is not supported: {remedy}", self.source))
    }

    fn parse<T>(&self, key: &str, remedy: &str, parse: fn(&str) -> Option<T>) -> Result<Option<T>, ToolError> {
        let Some(value) = self.settings.get(key) else { return Ok(None) };
        match parse(&value.to_lowercase()) {
            Some(parsed) => Ok(Some(parsed)),
            None => Err(self.refusal(key, remedy)),
        }
    }
}
