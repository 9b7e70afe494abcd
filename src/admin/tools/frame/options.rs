//! The common command line options.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args as _, FromArgMatches as _};

use crate::frame::units::key_value;

/// The options of all commands that connect to a cluster.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Options {
    /// Addresses of brokers; the first that responds is used.
    ///
    /// The default is `bootstrap.servers` in the client properties, or else the variable KAFKA_BOOTSTRAP_SERVERS, or
    /// else 127.0.0.1:9092.
    #[arg(
        long,
        short,
        global = true,
        help_heading = "Common options",
        value_name = "HOST:PORT,...",
        value_delimiter = ','
    )]
    pub bootstrap_server: Vec<String>,
    /// A Kafka client properties file, with `bootstrap.servers`, `security.protocol`, `sasl.*` and `ssl.*`.
    #[arg(long, global = true, help_heading = "Common options", value_name = "FILE")]
    pub command_config: Option<PathBuf>,
    /// Uses the client properties file ~/.config/ottla/NAME.properties. The default NAME is the variable OTTLA_PROFILE.
    #[arg(
        long,
        global = true,
        help_heading = "Common options",
        value_name = "NAME",
        conflicts_with = "command_config",
        add = crate::frame::profiles::profiles()
    )]
    pub profile: Option<String>,
    /// A client property, which overrides the file or profile; may be repeated.
    #[arg(long = "command-property", short = 'X', global = true, help_heading = "Common options", value_name = "KEY=VALUE", value_parser = key_value)]
    pub settings: Vec<(String, String)>,
    /// How long to wait for nodes that do not respond, such as 5s.
    ///
    /// The default is 30s, but two minutes while producing, consuming or moving replicas. After the timeout, a command
    /// that only reads prints what it knows, and says what is missing.
    #[arg(long, global = true, help_heading = "Common options", value_name = "DURATION", value_parser = timeout)]
    pub timeout: Option<Duration>,
    /// Prints the result, or the error, as one JSON object.
    #[arg(long, global = true, help_heading = "Common options")]
    pub json: bool,
}

fn timeout(text: &str) -> Result<Duration, String> {
    let ms =
        u64::try_from(crate::frame::time::parse_duration(text)?).ok().filter(|ms| (1..=i32::MAX as u64).contains(ms));
    ms.map(Duration::from_millis).ok_or_else(|| "it must be between 1ms and 24d".to_owned())
}

/// Returns true if `filter` is empty or contains `value`, ignoring case.
pub fn is_selected(value: &str, filter: &[String]) -> bool {
    filter.is_empty() || filter.iter().any(|selected| selected.eq_ignore_ascii_case(value))
}

/// Parses only the common options of a command line, which may be incomplete. Returns `None` if they are invalid.
pub fn common_options(words: &[String]) -> Option<Options> {
    let command = Options::augment_args(clap::Command::new("ottla")).no_binary_name(true);
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(word) = words.get(at) {
        match command.get_arguments().find_map(|option| length(option, word)) {
            Some(length) => {
                found.extend(words.get(at..at + length)?);
                at += length;
            }
            None => at += 1,
        }
    }
    Options::from_arg_matches(&command.try_get_matches_from(found).ok()?).ok()
}

/// Returns the number of arguments that an option takes up, if `word` starts it.
pub fn length(option: &clap::Arg, word: &str) -> Option<usize> {
    let long = option.get_long().and_then(|long| word.strip_prefix("--")?.strip_prefix(long));
    let long = long.filter(|rest| rest.is_empty() || rest.starts_with('='));
    let rest = long.or_else(|| word.strip_prefix('-')?.strip_prefix(option.get_short()?))?;
    Some(if rest.is_empty() && option.get_action().takes_values() { 2 } else { 1 })
}
