//! `ottla completion`, and shell completion of topic and group names.
//!
//! The shell calls `ottla` with [`VARIABLE`] set, and passes the words of the command line. [`complete`] then prints
//! the candidates.

use std::process::ExitCode;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap_complete::env::Shells;
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate};
use client::cluster::Cluster;
use client::leaders;

use crate::connect::connect;
use crate::error::ToolError;
use crate::group;
use crate::options::Options;

/// The environment variable that the shell sets to request completion candidates.
const VARIABLE: &str = "OTTLA_COMPLETE";
/// The timeout for the cluster's response. Short, because the shell blocks meanwhile.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The options of `ottla completion`.
#[derive(Debug, clap::Args)]
pub struct CompletionArgs {
    /// The shell.
    #[arg(value_parser = PossibleValuesParser::new(["bash", "elvish", "fish", "powershell", "zsh"]))]
    shell: String,
}

impl CompletionArgs {
    /// Prints the script for the shell.
    pub fn run(self) -> ExitCode {
        let shells = Shells::builtins();
        let mut out = std::io::stdout().lock();
        let written = shells.completer(&self.shell).map(|shell| {
            // Pass "ottla" as the name of the shell function, of the command to complete, and of the program to call.
            shell.write_registration(VARIABLE, "ottla", "ottla", "ottla", &mut out)
        });
        ExitCode::from(u8::from(!matches!(written, Some(Ok(())))))
    }
}

/// Prints completion candidates and exits if the shell requested them; otherwise does nothing.
pub fn complete(command: fn() -> clap::Command) {
    CompleteEnv::with_factory(command).var(VARIABLE).complete();
}

/// Completes the names of topics.
pub fn topics() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        names(async |cluster| {
            let topics = leaders::topics(cluster, &[]).await?;
            Ok(topics.iter().map(|topic| leaders::name(topic).to_string()).collect())
        })
    })
}

/// Completes the names of groups.
pub fn groups() -> ArgValueCandidates {
    ArgValueCandidates::new(|| names(group::names))
}

/// Fetches names with `list`, and returns them as completion candidates. Returns no candidates on failure. Takes the
/// connection options from the command line being completed.
fn names(list: impl AsyncFnOnce(&mut Cluster) -> Result<Vec<String>, ToolError>) -> Vec<CompletionCandidate> {
    let words: Vec<String> = std::env::args().collect();
    let options = Options {
        bootstrap_server: option(&words, &["--bootstrap-server", "-b"]).into_iter().collect(),
        command_config: option(&words, &["--command-config"]).map(Into::into),
        profile: option(&words, &["--profile"]),
        timeout: Some(TIMEOUT),
        ..Options::default()
    };
    let Ok(runtime) = host::task::runtime() else { return Vec::new() };
    let names = runtime.block_on(async {
        let names = async {
            let mut cluster = connect(&options).await?;
            cluster.accept_partial_results();
            list(&mut cluster).await
        };
        host::task::timeout(TIMEOUT, names).await
    });
    runtime.shutdown_background();
    names.into_iter().flatten().flatten().filter(|name| is_plain_word(name)).map(CompletionCandidate::new).collect()
}

/// Returns true if a name does not look like an option, and has no characters that are special to a shell. Other names
/// are unsafe to offer: any client can choose a group's name, and Bash and PowerShell insert a completion into the
/// command line without quotes.
fn is_plain_word(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphanumeric() || "._".contains(c))
        && name.chars().all(|c| c.is_alphanumeric() || "._-:/@+=".contains(c))
}

/// Returns the value that follows an option. Rejoins `HOST:PORT`, which Bash splits at the colon.
fn option(words: &[String], names: &[&str]) -> Option<String> {
    let at = words.iter().position(|word| names.contains(&word.as_str()))?;
    let mut rest = words.get(at + 1..)?;
    let mut value = rest.first()?.clone();
    while let [_, colon, next, ..] = rest
        && colon == ":"
    {
        value = format!("{value}:{next}");
        rest = rest.get(2..)?;
    }
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_found_even_if_the_shell_splits_them_at_colons() {
        let option = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            option(&words, &["-b"])
        };
        assert_eq!(option("ottla -b a:1,b:2 topic"), Some("a:1,b:2".to_owned()));
        assert_eq!(option("ottla topic describe -b a : 1,b : 2 --json"), Some("a:1,b:2".to_owned()));
        assert_eq!(option("ottla topic -b"), None);
    }
}
