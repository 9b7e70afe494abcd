//! The `ottla` command that an action runs. User input can only become the value of an option, or an argument.

/// A command of `ottla`.
pub struct Command {
    /// The two words that name the command, such as `group seek`.
    name: [&'static str; 2],
    options: Vec<String>,
    /// The positional arguments.
    arguments: Vec<String>,
    /// True if the command runs with `--no-wait`, because the change takes too long to wait for in an HTTP request.
    in_background: bool,
    /// The word that holds a secret, and what is shown in its place.
    secret: Option<(String, String)>,
}

impl Command {
    pub fn new(name: [&'static str; 2]) -> Self {
        Self { name, options: Vec::new(), arguments: Vec::new(), in_background: false, secret: None }
    }

    /// Adds `--name=value` as a single word, so that user input cannot inject another option.
    pub fn option(mut self, name: &str, value: &str) -> Self {
        self.options.push(format!("--{name}={value}"));
        self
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

    /// Makes the command return without waiting for the change to complete.
    pub fn in_background(mut self) -> Self {
        self.in_background = true;
        self
    }

    pub fn words(&self, is_dry_run: bool) -> Vec<String> {
        let mut words: Vec<String> = self.name.iter().map(|word| (*word).to_owned()).collect();
        if is_dry_run {
            words.push("--dry-run".to_owned());
        } else if self.in_background {
            words.push("--no-wait".to_owned());
        }
        words.extend(self.options.iter().cloned());
        if !self.arguments.is_empty() {
            words.push("--".to_owned());
            words.extend(self.arguments.iter().cloned());
        }
        words
    }

    /// Returns the command line for the broker at `address`, quoted for a shell.
    pub fn line(&self, address: &str) -> String {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_=.,:/@".contains(it);
        let quote = |word: String| match !word.is_empty() && word.chars().all(is_plain) {
            true => word,
            false => format!("'{}'", word.replace('\'', "'\\''")),
        };
        let mut words = self.words(false);
        words.splice(self.name.len()..self.name.len(), ["-b".to_owned(), address.to_owned()]);
        let hide = |word: String| match &self.secret {
            Some((secret, shown)) if *secret == word => shown.clone(),
            _ => word,
        };
        std::iter::once("ottla".to_owned()).chain(words.into_iter().map(hide).map(quote)).collect::<Vec<_>>().join(" ")
    }
}
