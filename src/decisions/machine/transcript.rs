//! A test helper that writes the inputs and outputs of a state machine as text for `expect-test`.
//!
//! Lines begin with `>` for an event, `+` for a record and `<` for an effect, such as a response.

use std::fmt::Debug;

use model::Timestamp;

use crate::{Machine, Output, Shard};

/// A machine under test and its transcript.
pub struct Transcript<M: Machine> {
    /// The shard that runs the machine. It is public so that tests can inspect its state.
    pub shard: Shard<M>,
    /// The time of the next event.
    pub now: Timestamp,
    /// True if records are committed as soon as they are appended. Set it to false to see which effects wait for the
    /// commit.
    pub commit: bool,
    text: String,
}

impl<M: Machine> Transcript<M> {
    /// Starts a transcript of `machine`, with an empty log and the clock at 0.
    pub fn new(machine: M) -> Self {
        Self { shard: Shard::new(machine), now: Timestamp(0), commit: true, text: String::new() }
    }

    /// Sends the machine an event, which appears in the transcript as `title`.
    pub fn event(&mut self, title: &str, event: M::Event) -> &mut Self {
        let Output { append, mut effects } = self.shard.on_event(self.now, event);
        self.line("> ", title);
        for record in append.iter().flat_map(|append| &append.records) {
            let line = terse(record);
            self.line("+ ", &line);
        }
        if self.commit {
            effects.extend(self.shard.on_committed(self.shard.next_offset()));
        }
        self.effects(effects)
    }

    /// Commits all appended records.
    pub fn commit(&mut self) -> &mut Self {
        self.line("> ", "committed");
        let effects = self.shard.on_committed(self.shard.next_offset());
        self.effects(effects)
    }

    /// Returns the transcript so far, and clears it.
    pub fn text(&mut self) -> String {
        std::mem::take(&mut self.text)
    }

    fn effects(&mut self, effects: Vec<M::Effect>) -> &mut Self {
        for effect in effects {
            let line = terse(&effect);
            self.line("< ", &line);
        }
        self
    }

    fn line(&mut self, mark: &str, line: &str) {
        self.text.push_str(mark);
        self.text.push_str(line);
        self.text.push('\n');
    }
}

/// The wrappers that `terse` omits: `Some` and common newtypes.
const WRAPPERS: &[&str] = &[
    "Some(",
    "BrokerEpoch(",
    "LeaderEpoch(",
    "NodeId(",
    "Offset(",
    "PartitionEpoch(",
    "PartitionIndex(",
    "ProducerEpoch(",
    "ProducerId(",
    "Sequence(",
    "Timestamp(",
];

/// Formats a value with `Debug`, but omits common wrappers: `NodeId(1)` becomes `1`, and `Some("a")` becomes `"a"`.
pub fn terse(value: &impl Debug) -> String {
    let text = format!("{value:?}");
    let mut out = String::new();
    let mut rest = text.as_str();
    let mut open = Vec::new(); // For each open parenthesis, whether it is shown.
    let mut in_string = false;
    while let Some(c) = rest.chars().next() {
        let starts_word = !out.ends_with(|c: char| c.is_alphanumeric() || c == '_');
        let wrapper = WRAPPERS.iter().find_map(|wrapper| rest.strip_prefix(wrapper)).filter(|_| starts_word);
        if let (Some(inside), false) = (wrapper, in_string) {
            open.push(false);
            rest = inside;
            continue;
        }
        let mut length = c.len_utf8();
        let shown = match c {
            '"' => {
                in_string = !in_string;
                true
            }
            '\\' if in_string => {
                length += rest.chars().nth(1).map_or(0, char::len_utf8);
                true
            }
            '(' if !in_string => {
                open.push(true);
                true
            }
            ')' if !in_string => open.pop().unwrap_or(true),
            _ => true,
        };
        let (head, tail) = rest.split_at(length);
        if shown {
            out.push_str(head);
        }
        rest = tail;
    }
    out
}

#[cfg(test)]
mod tests {
    use model::{NodeId, Offset};

    use super::terse;

    #[test]
    fn wrappers_are_left_out() {
        assert_eq!(
            terse(&(Some(vec![NodeId(1)]), Some("a (Some(b)) \" c"), Some(Offset(2)), None::<i32>)),
            r#"([1], "a (Some(b)) \" c", 2, None)"#
        );
    }
}
