//! `kafka-console-producer` (`ConsoleProducer`), by way of `ottla produce`.

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;

use anyhow::{Context, Result};

use super::command::Command;
use super::properties::Properties;
use super::wait_for;

/// Writes the lines of stdin to a topic.
#[derive(Debug, clap::Args)]
pub struct Producer {
    #[arg(long, alias = "broker-list", required = true)]
    bootstrap_server: Vec<String>,
    #[arg(long, alias = "producer.config")]
    command_config: Option<PathBuf>,
    #[arg(long, alias = "producer-property")]
    command_property: Vec<String>,
    #[arg(long)]
    topic: String,
    /// parse.key, key.separator, parse.headers, headers.delimiter or null.marker.
    #[arg(long, alias = "property")]
    reader_property: Vec<String>,
    #[arg(long, allow_negative_numbers = true)]
    request_required_acks: Option<String>,
    #[arg(long, num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// Fails if a record is not written, as without this option.
    #[arg(long)]
    sync: bool,
}

impl Producer {
    pub async fn run(self) -> Result<String> {
        let mut reader = Properties::parse(&self.reader_property)?;
        let mut client = Properties::parse(&self.command_property)?
            .with_defaults(self.command_config.as_ref(), &["acks", "compression.type"])?;
        let command = Command::new("produce")
            .option("key-separator", separator(&mut reader, "parse.key", "key.separator"))
            .option("headers-separator", separator(&mut reader, "parse.headers", "headers.delimiter"))
            .option("null-marker", reader.take("null.marker"))
            .option("partitioner", client.take("partitioner"))
            .option("acks", self.request_required_acks.or(client.take("acks")))
            .option("compression", self.compression_codec.or(client.take("compression.type")));
        reader.finish("produce")?;
        let options = client.into_options(self.bootstrap_server, self.command_config);
        wait_for(&options).await?;
        let command = command
            .option("bootstrap-server", &options.bootstrap_server)
            .option("command-config", options.command_config.iter().map(|file| file.display()))
            .option("command-property", options.settings.iter().map(|(key, value)| format!("{key}={value}")))
            .operands([self.topic]);
        let program = std::env::current_exe().unwrap_or_else(|_| "ottla".into());
        Err(std::process::Command::new(program).args(command.0).exec()).context("`ottla produce` cannot be run")
    }
}

/// Returns a separator if the property `switch` turns it on. Backslashes are escaped for `ottla produce`, because
/// Kafka's tool has no escape sequences.
fn separator(reader: &mut Properties, switch: &str, key: &str) -> Option<String> {
    let text = reader.take(key).unwrap_or_else(|| "\t".to_owned());
    reader.take_flag(switch, false).then(|| text.replace('\\', r"\\"))
}
