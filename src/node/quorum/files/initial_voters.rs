//! The voters with which a directory is formatted (`DynamicVoters`, KIP-853).

use model::{DirectoryId, NodeId};
use sorting::Order as _;

use super::control::{Endpoint, Voter};
use super::format::KRAFT_VERSIONS;

/// The voters with which a quorum starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InitialVoters {
    /// The voters are those of `controller.quorum.voters`.
    Static,
    /// `--no-initial-controllers`: the node learns the voters from an existing quorum.
    Unknown,
    /// `--standalone`: this node is the only voter, and has this endpoint.
    Standalone(Endpoint),
    /// `--initial-controllers`.
    Listed(Vec<Voter>),
}

/// An invalid `--initial-controllers`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InitialVotersError {
    /// An entry cannot be parsed.
    #[error("{0:?} has no valid {1}: expected ID@HOST:PORT:DIRECTORY-ID, comma separated")]
    Entry(String, &'static str),
    /// Two entries have the same node id.
    #[error("node id {0} is listed more than once")]
    Repeated(NodeId),
}

impl InitialVoters {
    /// Parses `--initial-controllers`. The addresses are those of `listener`.
    pub fn parse(list: &str, listener: &str) -> Result<Self, InitialVotersError> {
        let mut voters: Vec<Voter> = Vec::new();
        for entry in list.trim().trim_end_matches(',').split(',').map(str::trim) {
            let voter = parse_voter(entry, listener).map_err(|part| InitialVotersError::Entry(entry.into(), part))?;
            if voters.iter().any(|other| other.id == voter.id) {
                return Err(InitialVotersError::Repeated(voter.id));
            }
            voters.push(voter);
        }
        voters.order_by_key(|voter| voter.id);
        Ok(Self::Listed(voters))
    }

    /// Returns true if a quorum that starts this way can have this `kraft.version`.
    pub(super) fn allows(&self, kraft_version: i16) -> bool {
        match self {
            Self::Static => kraft_version == 0,
            Self::Unknown => true,
            Self::Standalone(_) | Self::Listed(_) => kraft_version > 0,
        }
    }

    /// Returns the content of the first VotersRecord on `node`. A standalone voter gets a new directory id.
    pub(super) fn of(&self, node: NodeId) -> Vec<Voter> {
        match self {
            Self::Static | Self::Unknown => Vec::new(),
            Self::Standalone(endpoint) => vec![voter(node, host::random::uuid(), vec![endpoint.clone()])],
            Self::Listed(voters) => voters.clone(),
        }
    }
}

fn voter(id: NodeId, directory_id: DirectoryId, endpoints: Vec<Endpoint>) -> Voter {
    Voter { id, directory_id, endpoints, kraft_versions: KRAFT_VERSIONS }
}

/// Parses one entry. The error names the part that is wrong.
fn parse_voter(entry: &str, listener: &str) -> Result<Voter, &'static str> {
    let (id, rest) = entry.split_once('@').ok_or("node id")?;
    let id = id.parse().ok().filter(|id| *id >= 0).ok_or("node id")?;
    let (address, directory) = rest.rsplit_once(':').ok_or("port")?;
    let directory = directory.parse().ok().filter(|id: &DirectoryId| !id.is_zero()).ok_or("directory id")?;
    let (host, port) = address.rsplit_once(':').ok_or("port")?;
    let host = match host.strip_prefix('[') {
        Some(bracketed) => bracketed.strip_suffix(']'),
        None => Some(host).filter(|host| !host.contains(':')),
    };
    let host = host.filter(|host| !host.is_empty()).ok_or("host")?.to_owned();
    let endpoint = Endpoint { listener: listener.to_owned(), host, port: port.parse().map_err(|_| "port")? };
    Ok(voter(NodeId(id), directory, vec![endpoint]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "Ou_g5_SlSPWt8nAMT5WQMQ";

    #[test]
    fn a_list_is_parsed_as_in_kafka() {
        let parsed = InitialVoters::parse(&format!("2@[::1]:9093:{ID}, 1@a.example:19093:{ID}"), "C").unwrap();
        let found: Vec<_> = parsed.of(NodeId(1)).into_iter().map(|it| (it.id.0, it.endpoints[0].clone())).collect();
        let endpoint = |host: &str, port| Endpoint { listener: "C".into(), host: host.into(), port };
        assert_eq!(found, [(1, endpoint("a.example", 19093)), (2, endpoint("::1", 9093))]);
    }

    #[test]
    fn the_wrong_part_of_an_entry_is_named() {
        for (list, cause) in [
            (String::new(), "no valid node id"),
            (format!("-1@a:1:{ID}"), "no valid node id"),
            ("1@a:9093".to_owned(), "no valid directory id"),
            ("1@a:9093:AAAAAAAAAAAAAAAAAAAAAA".to_owned(), "no valid directory id"),
            (format!("1@a:70000:{ID}"), "no valid port"),
            (format!("1@::1:9093:{ID}"), "no valid host"),
            (format!("1@a:1:{ID},1@b:1:{ID}"), "more than once"),
        ] {
            let error = InitialVoters::parse(&list, "C").unwrap_err().to_string();
            assert!(error.contains(cause), "{list}: {error}");
        }
    }
}
