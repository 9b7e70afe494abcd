//! Keeps secrets out of the messages for invalid arguments, which end up in the logs of CI jobs.

use clap::error::{ContextKind, ContextValue, ErrorKind};

const HIDDEN: &str = "(hidden)";
/// The names of values that may be or contain a secret.
const SECRET_VALUES: [&str; 4] = ["PASSWORD", "HMAC", "=VALUE", "=[SETTINGS]"];
/// The words that show that a command line may have a secret.
const SECRET_WORDS: [&str; 7] = ["password", "secret", "jaas", "scram", "token", "user", ".key"];

/// Returns `error` without the argument that it quotes, if that may be a secret.
pub fn without_secrets(mut error: clap::Error, arguments: &[String]) -> clap::Error {
    let text = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (quoted, may_be_secret) = match error.kind() {
        ErrorKind::ValueValidation | ErrorKind::InvalidValue | ErrorKind::TooManyValues => {
            let option = text(ContextKind::InvalidArg);
            (ContextKind::InvalidValue, SECRET_VALUES.iter().any(|name| option.contains(name)))
        }
        // A secret that contains a blank, or that was given without its option, ends up as an unknown argument.
        ErrorKind::UnknownArgument => {
            let word = text(ContextKind::InvalidArg);
            let is_password = arguments.windows(2).any(|pair| pair[0] == "--password" && pair[1].starts_with(&word));
            let is_option = word.starts_with("--") && !is_password;
            (ContextKind::InvalidArg, !is_option && mentions_secret(arguments))
        }
        ErrorKind::InvalidSubcommand => {
            (ContextKind::InvalidSubcommand, text(ContextKind::InvalidSubcommand).contains('='))
        }
        _ => return error,
    };
    let value = text(quoted);
    if !value.is_empty() && (may_be_secret || tools::has_login(&value)) {
        error.insert(quoted, ContextValue::String(HIDDEN.to_owned()));
        // This tip repeats the argument.
        error.remove(ContextKind::Suggested);
    }
    error
}

fn mentions_secret(arguments: &[String]) -> bool {
    let line = arguments.join(" ").to_lowercase();
    SECRET_WORDS.iter().any(|word| line.contains(word))
}

/// Checks the form of `--override`, so that the message for a mistake passes through [`without_secrets`].
pub fn setting(text: &str) -> Result<String, &'static str> {
    match config::parse_override(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => Err("expected key=value"),
    }
}
