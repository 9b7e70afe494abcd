//! Repeats what the nodes of `ottla run` warn of, so that the tester sees it.

use std::cell::RefCell;
use std::convert::Infallible;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::time::Duration;

use super::node::Node;

const POLL: Duration = Duration::from_millis(100);
/// Limits on the number and length of the printed warnings. Within these limits, all warnings fit into a pipe's buffer,
/// so writing them never blocks even if nobody reads the pipe.
const MAX_WARNINGS: usize = 50;
const MAX_BYTES: usize = 800;
/// The most warnings that differ only in their numbers, such as ports or partitions.
const MAX_SIMILAR: usize = 3;
/// Text that marks an INFO line as worth showing, such as a denied operation. These lines are routine for an operator,
/// but they explain why a test fails.
const NOTABLE: [&str; 4] =
    ["settings without effect", " refusal=", " is Denied operation", "outcome=\"POLICY_VIOLATION\""];
/// A broker warns of this if it starts before the controllers have a leader.
const USUAL_AT_START: &str = "fetching metadata failed; retrying";

/// A reader of all nodes' logs.
pub(super) struct Warnings {
    logs: RefCell<Vec<Log>>,
    shown: RefCell<Shown>,
}

impl Warnings {
    /// Opens the nodes' logs, and shows the warnings that the nodes have logged while starting.
    pub(super) fn open<'a>(nodes: impl Iterator<Item = &'a Node>) -> io::Result<Self> {
        let (mut logs, mut shown) = (Vec::new(), Shown::default());
        for node in nodes {
            let mut log = Log { node: node.id, file: BufReader::new(File::open(&node.log)?), line: Vec::new() };
            while let Some(text) = log.next_warning() {
                if !text.starts_with(USUAL_AT_START) {
                    shown.show(log.node, text);
                }
            }
            logs.push(log);
        }
        Ok(Self { logs: logs.into(), shown: shown.into() })
    }

    /// Shows the warnings since the last call.
    pub(super) fn show(&self) {
        for log in self.logs.borrow_mut().iter_mut() {
            while let Some(text) = log.next_warning() {
                self.shown.borrow_mut().show(log.node, text);
            }
        }
    }

    /// Shows warnings as they come.
    pub(super) async fn follow(&self) -> Infallible {
        loop {
            host::task::sleep(POLL).await;
            self.show();
        }
    }
}

struct Log {
    node: u8,
    file: BufReader<File>,
    /// The start of a line that the node is still writing.
    line: Vec<u8>,
}

impl Log {
    fn next_warning(&mut self) -> Option<String> {
        while self.file.read_until(b'\n', &mut self.line).is_ok() && self.line.ends_with(b"\n") {
            let line = std::mem::take(&mut self.line);
            if let Some(text) = warning(String::from_utf8_lossy(&line).trim()) {
                return Some(model::cut(text, MAX_BYTES).to_string());
            }
        }
        None
    }
}

/// Returns a line of a node's log without its time and level, or `None` if the line need not be shown to the user. The
/// lines of a panic have no time or level, and are returned whole.
fn warning(line: &str) -> Option<&str> {
    match line.split_once(' ').and_then(|(_time, rest)| rest.trim_start().split_once(' ')) {
        Some(("WARN" | "ERROR", text)) => Some(text),
        Some(("INFO", text)) if NOTABLE.iter().any(|words| text.contains(words)) => Some(text),
        Some(("INFO" | "DEBUG" | "TRACE", _)) => None,
        _ if line.is_empty() => None,
        _ => Some(line),
    }
}

/// The warnings that were shown, from whichever node.
#[derive(Default)]
struct Shown(Vec<String>);

impl Shown {
    fn show(&mut self, node: u8, text: String) {
        let similar = self.0.iter().filter(|shown| without_numbers(shown).eq(without_numbers(&text)));
        if self.0.len() == MAX_WARNINGS || self.0.contains(&text) || similar.count() == MAX_SIMILAR {
            return;
        }
        tracing::warn!("node {node}: {text}");
        self.0.push(text);
        if self.0.len() == MAX_WARNINGS {
            tracing::warn!("further warnings are only in the nodes' logs, which --logs keeps");
        }
    }
}

fn without_numbers(text: &str) -> impl Iterator<Item = char> {
    text.chars().filter(|c| !c.is_ascii_digit())
}
