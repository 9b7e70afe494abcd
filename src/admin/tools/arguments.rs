//! Lets the options for connecting stand before the name of a tool, as in `ottla -b HOST:PORT topic list`.

use std::ffi::OsString;

use clap::{Args as _, Subcommand as _};

use crate::Tool;
use crate::frame::options::{Options, length};

/// Returns the program's arguments with the common options moved after the subcommand. For example,
/// `ottla -b HOST:PORT topic list` becomes `ottla topic list -b HOST:PORT`.
///
/// The common options cannot be declared on the top-level command, because `ottla -b HOST:PORT` alone would then start
/// a broker. Also, if an option stood both before and after a subcommand, clap would keep only the later values.
pub fn with_options_after_tool(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = arguments.into_iter().collect();
    let log_format = clap::Arg::new("log_format").long("log-format");
    let options = Options::augment_args(clap::Command::new("ottla")).arg(log_format);
    let (mut command, mut words, mut at) = (None::<clap::Command>, 0, 1);
    while let Some(word) = arguments.get(at).and_then(|word| word.to_str()) {
        if command.is_none() && Tool::has_subcommand(word) {
            command = Some(Tool::augment_subcommands(clap::Command::new("ottla")));
        }
        if let Some(inner) = command.as_mut().and_then(|command| command.find_subcommand_mut(word)) {
            command = Some(std::mem::take(inner));
            words += 1;
            arguments[words..=at].rotate_right(1);
            at += 1;
        } else if let Some(length) = options.get_arguments().find_map(|option| length(option, word)) {
            at += length;
        } else {
            break;
        }
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_common_options_before_a_tool_are_moved() {
        let moved = |line: &str| with_options_after_tool(line.split(' ').map(OsString::from)).join(" ".as_ref());
        assert_eq!(moved("ottla -b a:1 --json topic list"), "ottla topic list -b a:1 --json");
        assert_eq!(
            moved("ottla -Xa=b topic --log-format json -Xc=d delete list -Xe=f"),
            "ottla topic delete -Xa=b --log-format json -Xc=d list -Xe=f"
        );
        assert_eq!(
            moved("ottla --profile group -Xa=b --timeout=1s consume t"),
            "ottla consume --profile group -Xa=b --timeout=1s t"
        );
        for unchanged in
            ["ottla", "ottla -b", "ottla -b a:1 serve", "ottla --override topic", "ottla topic list -b a:1"]
        {
            assert_eq!(moved(unchanged), unchanged);
        }
    }
}
