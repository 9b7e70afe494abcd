//! Renders messages that were written for a terminal. In those messages, commands are enclosed in backticks.

use std::fmt::Display;

use maud::{Html, html};

/// Text after a backtick counts as a command or an option if it starts with one of these prefixes. Other backticks are
/// left as they are, because they may be part of a name.
const COMMANDS: [&str; 4] = ["ottla ", "kafka-", "df ", "--"];

/// Renders a message, with its commands as code.
pub fn advice(message: impl Display) -> Html {
    let message = message.to_string();
    let mut rest = message.as_str();
    let mut parts = Vec::new();
    while let Some((before, after)) = rest.split_once('`') {
        if let Some(end) = command_end(after) {
            parts.push(html! { (before) code.advised { (after[..end]) } });
            rest = &after[end + 1..];
        } else {
            parts.push(html! { (before) "`" });
            rest = after;
        }
    }
    html! { @for part in parts { (part) } (rest) }
}

/// Returns the position of the closing backtick, if `text` begins with a command. A backtick inside a quoted name does
/// not count.
fn command_end(text: &str) -> Option<usize> {
    if !COMMANDS.iter().any(|start| text.starts_with(start)) {
        return None;
    }
    let mut open_quote = None;
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '\'' | '"' if open_quote.is_none() => open_quote = Some(character),
            _ if open_quote == Some(character) => open_quote = None,
            '\\' if open_quote != Some('\'') => {
                characters.next();
            }
            '`' if open_quote.is_none() => return Some(at),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_become_code_and_names_stay_as_they_are() {
        for (message, expected) in [
            ("run `ottla a`, or add `--b`.", "run [ottla a], or add [--b]."),
            (r"`ottla group delete 'a'\''`<b>'` ends it", r"[ottla group delete 'a'\''`&lt;b&gt;'] ends it"),
            (r#"`ottla group delete "a'\""'`'` ends it"#, r"[ottla group delete &quot;a'\&quot;&quot;'`'] ends it"),
            ("`<ü>` and ` are stuck: `ottla a`", "`&lt;ü&gt;` and ` are stuck: [ottla a]"),
            ("cut off: `ottla a", "cut off: `ottla a"),
        ] {
            let expected = expected.replace('[', "<code class=\"advised\">").replace(']', "</code>");
            assert_eq!(advice(message).into_string(), expected);
        }
    }
}
