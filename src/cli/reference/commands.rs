//! The commands and their options, as the help has them.

use clap::CommandFactory;

use super::{table, text};
use crate::args::Args;

/// A command that does something, unlike one that only groups others.
pub(super) struct Command {
    /// The words that call it, such as `ottla topic list`.
    pub(super) name: String,
    pub(super) about: String,
    pub(super) usage: String,
    /// The arguments and options, each with its help.
    pub(super) options: Vec<(String, String)>,
}

/// The commands, and the options that most of them have. Those are not repeated in each command.
pub(super) struct Reference {
    pub(super) commands: Vec<Command>,
    pub(super) shared: Vec<(String, String)>,
}

pub(super) const SHARED: &str = "Commands that connect to a cluster take these options too.";

pub(super) fn reference() -> Reference {
    let mut root = Args::command();
    root.build();
    let mut commands = Vec::new();
    add(&mut root, "ottla", &mut commands);
    let count = |option: &(String, String)| commands.iter().filter(|it| it.options.contains(option)).count();
    let list = commands.iter().find(|command| command.name == "ottla topic list").unwrap();
    let shared: Vec<_> = list.options.iter().filter(|option| count(option) * 4 > commands.len() * 3).cloned().collect();
    for command in commands.iter_mut().filter(|command| shared.iter().all(|option| command.options.contains(option))) {
        command.options.retain(|option| !shared.contains(option));
    }
    Reference { commands, shared }
}

fn add(command: &mut clap::Command, name: &str, commands: &mut Vec<Command>) {
    if !command.is_subcommand_required_set() {
        let usage = command.render_usage().to_string();
        let is_own = |arg: &&clap::Arg| {
            !arg.is_hide_set() && arg.get_id() != "help" && (name == "ottla" || arg.get_id() != "log_format")
        };
        commands.push(Command {
            name: name.to_owned(),
            about: sentence(command.get_long_about().or(command.get_about())),
            usage: usage.trim_start_matches("Usage: ").lines().next().unwrap().to_owned(),
            options: command.get_arguments().filter(is_own).map(option).collect(),
        });
    }
    for inner in command.get_subcommands_mut().filter(|it| !it.is_hide_set() && it.get_name() != "help") {
        let name = format!("{name} {}", inner.get_name());
        add(inner, &name, commands);
    }
}

fn option(arg: &clap::Arg) -> (String, String) {
    let short = arg.get_short().filter(|_| arg.get_long().is_some()).map(|short| format!("-{short}, "));
    let mut help = sentence(arg.get_long_help().or(arg.get_help()));
    if arg.get_action().takes_values() {
        let values: Vec<_> = arg.get_possible_values().iter().map(|value| format!("`{}`", value.get_name())).collect();
        if !values.is_empty() {
            help += &format!(" One of {}.", values.join(", "));
        }
        let defaults: Vec<_> = arg.get_default_values().iter().map(|it| it.to_string_lossy()).collect();
        if !defaults.is_empty() && !arg.is_hide_default_value_set() {
            help += &format!(" Default: `{}`.", defaults.join(",").replace('\n', "\\n").replace('\t', "\\t"));
        }
    }
    (format!("{}{arg}", short.unwrap_or_default()), help)
}

/// Restores the full stop that clap removes from a short help.
fn sentence(help: Option<&clap::builder::StyledStr>) -> String {
    help.map(|help| format!("{}.", help.to_string().trim_end().trim_end_matches('.'))).unwrap_or_default()
}

pub(super) fn page() -> String {
    let Reference { commands, shared } = reference();
    let options = |options: &[(String, String)]| match options {
        [] => String::new(),
        _ => table(["option", "meaning"], options.iter().map(|(name, help)| [format!("`{name}`"), help.clone()])),
    };
    let mut out = format!("# Commands\n\n`ottla help COMMAND` prints the same.\n\n## Shared options\n\n{SHARED}\n");
    out += &options(&shared);
    for command in commands {
        out += &format!("\n## {}\n\n{}\n\n    {}\n", command.name, text(&command.about), command.usage);
        out += &options(&command.options);
    }
    out
}
