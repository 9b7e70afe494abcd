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

use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::common_options;
use crate::frame::profiles::is_plain_word;
use crate::queries::group;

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
    // Offer nothing if the options are invalid, instead of the names of another cluster.
    let Some(mut options) = common_options(&rejoined(std::env::args())) else { return Vec::new() };
    options.timeout = Some(TIMEOUT);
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

/// Joins the words again that Bash has split at a colon or an equals sign, as in `HOST:PORT` and `--profile=prod`.
fn rejoined(words: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut joined = Vec::<String>::new();
    let mut follows_separator = false;
    for word in words {
        let is_separator = word == ":" || word == "=";
        match joined.last_mut() {
            Some(last) if is_separator || follows_separator => *last += &word,
            _ => joined.push(word),
        }
        follows_separator = is_separator;
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::options::Options;

    fn options(line: &str) -> Option<Options> {
        common_options(&rejoined(line.split(' ').map(str::to_owned)))
    }

    #[test]
    fn options_are_found_in_any_spelling_even_if_the_shell_splits_them() {
        for line in ["ottla -b a:1,b:2 topic", "ottla topic describe -b a : 1,b : 2 --json", "ottla -ba:1 topic -b b:2"]
        {
            assert_eq!(options(line).unwrap().bootstrap_server, ["a:1", "b:2"], "{line}");
        }
        for line in ["ottla --profile prod topic", "ottla topic --profile=prod", "ottla topic --profile = prod o"] {
            assert_eq!(options(line).unwrap().profile.as_deref(), Some("prod"), "{line}");
        }
        let settings = options("ottla topic -X bootstrap.servers = a : 1").unwrap().settings;
        assert_eq!(settings, [("bootstrap.servers".to_owned(), "a:1".to_owned())]);
        assert!(options("ottla topic -b").is_none());
    }
}
