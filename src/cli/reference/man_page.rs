//! The man page, in roff.

use super::commands::{Reference, SHARED, reference};

const HEAD: &str = r#".TH OTTLA 1
.nh
.ad l
.SH NAME
ottla \- a message broker that speaks Apache Kafka's protocol, and its tools
"#;

const TAIL: &str = r#".SH "EXIT STATUS"
0 on success, 1 on failure, 2 for invalid arguments or an invalid configuration.
.SH FILES
.TP
.I /etc/ottla/server.properties
The configuration of the unit ottla.service.
.TP
.I /var/lib/ottla
Its data.
.TP
.I /usr/share/doc/ottla
The manual.
"#;

pub(super) fn page() -> String {
    let Reference { commands, shared } = reference();
    let options = |options: &[(String, String)]| -> String {
        options.iter().map(|(name, help)| format!(".TP\n\\fB{}\\fR\n{}\n", roff(name), roff(help))).collect()
    };
    let mut out = format!("{HEAD}.SH COMMANDS\n");
    for command in commands {
        out += &format!(".SS \"{}\"\n{}\n{}", roff(&command.usage), roff(&command.about), options(&command.options));
    }
    format!("{out}.SH \"SHARED OPTIONS\"\n{SHARED}\n{}{TAIL}", options(&shared))
}

/// Escapes text. `\&` keeps a line from being read as a request.
fn roff(text: &str) -> String {
    let text = text.replace('\\', "\\e").replace('-', "\\-").replace('"', "\\(dq").replace('`', "");
    let line = |line: &str| match line.chars().next() {
        None => ".sp".to_owned(),
        Some('.' | '\'') => format!("\\&{line}"),
        _ => line.to_owned(),
    };
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}
