//! Formats responses as lines, with placeholders for the values that always differ between two brokers.

use std::fmt::Debug;
use std::sync::OnceLock;

use anyhow::Result;
use regex::Regex;

use crate::flat::flat;
use crate::kit::broker::Node;

/// Replaces the ports, directories, ids and times of one broker or cluster with placeholders.
pub struct Normalizer {
    local: Vec<(Regex, String)>,
    ids: Vec<String>,
    port: [u8; 4],
}

impl Normalizer {
    /// Returns a normalizer for one node.
    ///
    /// # Errors
    /// Never fails in practice: escaped paths and port numbers are always valid regular expressions.
    pub fn new(node: &Node) -> Result<Self> {
        Ok(Self { local: local(node, "")?, ids: Vec::new(), port: u32::from(node.port()).to_be_bytes() })
    }

    /// Returns a normalizer for a cluster, with a placeholder for the ports of each node.
    ///
    /// # Errors
    /// The same as for [`Normalizer::new`].
    pub fn for_cluster(nodes: &[&Node]) -> Result<Self> {
        let all = nodes.iter().map(|node| local(node, &format!("-{}", node.layout().node_id)));
        Ok(Self { local: all.collect::<Result<Vec<_>>>()?.concat(), ids: Vec::new(), port: [0xff; 4] })
    }

    /// Registers a placeholder for an additional port.
    ///
    /// # Errors
    /// Never fails in practice: a port number is always a valid regular expression.
    pub fn name_port(&mut self, port: u16, name: &str) -> Result<()> {
        self.local.push((Regex::new(&format!(r"\b{port}\b"))?, name.to_owned()));
        Ok(())
    }

    /// Registers a placeholder for a text, such as an id in base64.
    ///
    /// # Errors
    /// Never fails in practice: an escaped text is a valid regular expression.
    pub fn name_text(&mut self, text: &str, name: &str) -> Result<()> {
        // It comes first, because the text may contain the digits of a port.
        self.local.insert(0, (Regex::new(&regex::escape(text))?, name.to_owned()));
        Ok(())
    }

    /// Returns one line for each scalar field, such as `topics[0].partitions[1].error_code: 3`.
    pub fn lines(&mut self, response: &impl Debug) -> Vec<String> {
        let mut lines = Vec::from_iter(flat(&format!("{response:#?}")).iter().map(|line| self.normalize(line)));
        as_on_a_small_host(&mut lines);
        lines
    }

    /// Returns bytes as text, with a placeholder for the port.
    pub fn bytes(&self, bytes: &[u8]) -> String {
        let mut bytes = bytes.to_vec();
        for at in 0..bytes.len() {
            if let Some(four) = bytes.get_mut(at..at + 4).filter(|four| **four == self.port) {
                four.fill(b'P');
            }
        }
        format!("{:?}", bytes::Bytes::from(bytes))
    }

    /// Replaces ports, directories, times and ids in a line.
    pub fn normalize(&mut self, line: &str) -> String {
        let mut line = line.to_owned();
        for (pattern, placeholder) in &self.local {
            line = pattern.replace_all(&line, placeholder).into_owned();
        }
        let [id, member, time, session, request, documentation] = patterns();
        let ids = &mut self.ids;
        let mut id_placeholder = |text: &str| {
            if text.bytes().all(|byte| byte == b'0' || byte == b'-') {
                return "ID-ZERO".to_owned();
            }
            let at = ids.iter().position(|known| known == text).unwrap_or_else(|| {
                ids.push(text.to_owned());
                ids.len() - 1
            });
            format!("ID-{at}")
        };
        line = id.replace_all(&line, |found: &regex::Captures<'_>| id_placeholder(&found[0])).into_owned();
        line = member
            .replace_all(&line, |found: &regex::Captures<'_>| {
                format!("{}{}{}", &found[1], id_placeholder(&found[2]), &found[3])
            })
            .into_owned();
        line = request.replace_all(&line, "The request needs").into_owned();
        line = documentation.replace_all(&line, "documentation: TEXT").into_owned();
        line = time.replace_all(&line, "TIME").into_owned();
        session.replace_all(&line, "session_id: SESSION").into_owned()
    }
}

/// Replaces the default of `num.replica.fetchers` on a host with 16 or more processors by that of a smaller one.
fn as_on_a_small_host(lines: &mut [String]) {
    let mut follows_name = false;
    for line in lines {
        if follows_name && let Some((field, r#""2""# | r#""3""# | r#""4""#)) = line.split_once(": ") {
            *line = format!(r#"{field}: "1""#);
        }
        follows_name = line.ends_with(r#"name: "num.replica.fetchers""#);
    }
}

/// Returns patterns that match the directories and ports of one node, each with its placeholder.
fn local(node: &Node, suffix: &str) -> Result<Vec<(Regex, String)>> {
    let mut local = Vec::new();
    for dir in node.log_dirs() {
        local.push((Regex::new(&regex::escape(&dir.display().to_string()))?, "DIR".to_owned()));
    }
    if let Some(folder) = node.properties().parent() {
        local.push((Regex::new(&regex::escape(&folder.display().to_string()))?, "FOLDER".to_owned()));
    }
    // Match at word boundaries only: the digits of a port can also occur inside an id.
    local.push((Regex::new(&format!(r"\b{}\b", node.port()))?, format!("PORT{suffix}")));
    local.push((Regex::new(&format!(r"\b{}\b", node.controller_port()))?, format!("CONTROLLER_PORT{suffix}")));
    Ok(local)
}

fn patterns() -> &'static [Regex; 6] {
    static PATTERNS: OnceLock<[Regex; 6]> = OnceLock::new();
    #[expect(clippy::unwrap_used, reason = "the patterns are valid constants")]
    PATTERNS.get_or_init(|| {
        [
            "[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}",
            // A base64 member id, as used by the consumer protocol.
            r#"((?:member_id|leader): "|\bMember )([A-Za-z0-9_-]{22})("| is )"#,
            // Present-day timestamps, and timestamps close to `i64::MIN`.
            r"\b1[78][0-9]{11}\b|-92233702[0-9]{11}\b",
            r"\bsession_?id: [1-9][0-9]*",
            // Apache Kafka's authorization error messages include a dump of the request and its buffers.
            r"Request Request\(.*\) needs",
            // Each broker words the documentation of a configuration key in its own way.
            r#"\bdocumentation: ".+"#,
        ]
        .map(|pattern| Regex::new(pattern).unwrap())
    })
}
