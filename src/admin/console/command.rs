//! Builds the `ottla` command that a page runs or suggests. User input is only ever used as an option's value or as a
//! positional argument, so it cannot add options.

use maud::{Html, html};
use tools::queries::shell_word;

use crate::client_properties;
use crate::visit::Visit;

/// A command of `ottla`.
pub struct Command {
    /// The words that name the command, such as `group seek`.
    name: Vec<&'static str>,
    options: Vec<String>,
    /// The positional arguments.
    arguments: Vec<String>,
    /// True if the command runs with `--wait`, which a dry run does not take.
    waits: bool,
    /// The word that holds a secret, and what is shown in its place.
    secret: Option<(String, String)>,
}

impl Command {
    pub fn new<const N: usize>(name: [&'static str; N]) -> Self {
        Self { name: name.to_vec(), options: Vec::new(), arguments: Vec::new(), waits: false, secret: None }
    }

    /// Adds `--name=value` as a single word, so that user input cannot inject another option.
    pub fn option(mut self, name: &str, value: &str) -> Self {
        self.options.push(format!("--{name}={value}"));
        self
    }

    /// Adds an option if there is a value for it.
    pub fn optional(self, name: &str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.option(name, &value.to_string()),
            None => self,
        }
    }

    pub fn flag(mut self, name: &str) -> Self {
        self.options.push(format!("--{name}"));
        self
    }

    pub fn argument(mut self, value: &str) -> Self {
        self.arguments.push(value.to_owned());
        self
    }

    /// Keeps the value of the word `NAME=VALUE` off the page.
    pub fn hiding(mut self, name: &str, value: &str) -> Self {
        self.secret = Some((format!("{name}={value}"), format!("{name}=SECRET")));
        self
    }

    /// Makes the command wait for the moves in progress.
    pub fn waiting(mut self) -> Self {
        self.waits = true;
        self
    }

    pub fn words(&self, is_dry_run: bool) -> Vec<String> {
        let mut words: Vec<String> = self.name.iter().map(|word| (*word).to_owned()).collect();
        if is_dry_run {
            words.push("--dry-run".to_owned());
        } else if self.waits {
            words.push("--wait".to_owned());
        }
        words.extend(self.options.iter().cloned());
        if !self.arguments.is_empty() {
            words.push("--".to_owned());
            words.extend(self.arguments.iter().cloned());
        }
        words
    }

    /// Renders the command line, with what it needs to log in as the user of the visit.
    pub fn offer(&self, visit: &Visit<'_>) -> Html {
        html! {
            div.command {
                span.quiet { "On the command line" } code { (self.line(visit)) } (client_properties::details(visit))
            }
        }
    }

    /// Renders the command line, quoted for a shell. Each word is an element of its own, so that the browser does not
    /// break a line inside `--option`.
    fn line(&self, visit: &Visit<'_>) -> Html {
        let address = ["-b".to_owned(), visit.console.listener.address.clone()];
        let connection = address.into_iter().chain(visit.cluster.dialer().origin.clone());
        let mut words = self.words(false);
        words.splice(self.name.len()..self.name.len(), connection);
        let hide = |word: String| match &self.secret {
            Some((secret, shown)) if *secret == word => shown.clone(),
            _ => word,
        };
        html! { "ottla" @for word in words { " " kbd { (shell_word(&hide(word))) } } }
    }
}
