//! Names and records that clients choose stay text in shells, on terminals and in logs.

use std::process::Stdio;

use super::password::Terminal;
use super::startup::{Node, Setup};

/// A name that starts a line, clears the screen twice, and reverses the text that follows.
const HOSTILE: &str = "a\nb\x1b[2J\u{9b}2J\u{202e}";
const ESCAPED: &str = r"a\nb\x1b[2J\u{9b}2J\u{202e}";

/// Runs a command, and returns all its output.
fn ottla(setup: &Setup, node: &Node, arguments: &[&str]) -> String {
    let output = setup.command(arguments).args(["-b", &node.address]).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn node_with_groups(setup: &Setup, groups: &[&str]) -> Node {
    let node = setup.start().unwrap();
    ottla(setup, &node, &["topic", "create", "t", "-p", "1"]);
    for group in groups {
        let mut seek = setup.command(&["group", "seek", "--to-earliest", "-b", &node.address, "--", group, "t"]);
        assert!(seek.output().unwrap().status.success(), "{group}");
    }
    node
}

#[test]
fn completion_offers_only_names_that_a_shell_takes_literally() {
    let setup = Setup::new("");
    let groups = ["billing-1.eu_west", "zürich", "zz$(touch MARK)", "z`id`", "z;id", "z*", "--json", "~", HOSTILE];
    let node = node_with_groups(&setup, &groups);
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let mut complete = setup.command(&["--", "ottla", "group", "describe", "-b", &node.address, "--", ""]);
        complete.env("OTTLA_COMPLETE", shell).env("_CLAP_COMPLETE_INDEX", "6");
        // Completion gives up after two seconds, so try again on a busy machine.
        let mut outputs = (0..30).map(|_| String::from_utf8(complete.output().unwrap().stdout).unwrap());
        let offered = outputs.find(|offered| offered.contains("billing")).unwrap();
        assert_eq!(offered.lines().collect::<Vec<_>>(), groups[..2], "{shell}");
    }
}

#[test]
fn commands_escape_control_characters_except_in_json() {
    let setup = Setup::new("");
    let node = node_with_groups(&setup, &[HOSTILE]);
    let principal = format!("User:{HOSTILE}");
    assert!(ottla(&setup, &node, &["group", "list", "--json"]).contains(&serde_json::to_string(HOSTILE).unwrap()));
    for arguments in [
        &["group", "list"][..],
        &["group", "describe", HOSTILE],
        &["group", "delete", HOSTILE],
        &["group", "describe", HOSTILE],
        &["user", "delete", &principal],
    ] {
        let output = ottla(&setup, &node, arguments);
        assert!(output.contains(ESCAPED) && !output.contains('\x1b'), "{arguments:?}: {output:?}");
    }
}

#[tokio::test]
async fn consume_escapes_records_on_a_terminal_only() {
    let setup = Setup::new("");
    let node = node_with_groups(&setup, &[]);
    let value = "a\tb\x1b[2J";
    setup.write("records", value);
    let records = std::fs::File::open(setup.dir.path().join("records")).unwrap();
    assert!(setup.command(&["produce", "t", "-b", &node.address]).stdin(records).output().unwrap().status.success());
    let consume = ["consume", "t", "--from-beginning", "--max-messages", "1", "--format", r"\x1b[1m%v end"];
    assert_eq!(ottla(&setup, &node, &consume), format!("\x1b[1m{value} end"));
    let mut terminal = Terminal::open();
    let screen = Stdio::from(terminal.program.try_clone().unwrap());
    assert!(setup.command(&consume).args(["-b", &node.address]).stdout(screen).status().unwrap().success());
    terminal.wait_for("end").await;
    assert_eq!(terminal.shown, "\x1b[1ma\tb\\x1b[2J end");
}

#[test]
fn a_name_cannot_start_a_line_of_the_log() {
    let setup = Setup::new("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let node = setup.start().unwrap();
    ottla(&setup, &node, &["group", "delete", HOSTILE]);
    let log = setup.log();
    assert!(log.lines().any(|line| line.contains("is Denied") && line.contains(ESCAPED)), "{log}");
}
