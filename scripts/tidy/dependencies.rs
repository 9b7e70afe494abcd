//! Checks the dependencies of this workspace's crates. A crate may depend only on the workspace crates listed for it. A
//! pure (I/O-free) crate must not depend on external crates with side effects.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use checks::shell;
use serde_json::Value;

/// Each workspace crate, with the workspace crates that it and its tests may depend on. Any crate may use `sorting`.
const ALLOWED: &[(&str, &[&str])] = &[
    ("sorting", &[]),
    ("model", &[]),
    ("wire", &["model"]),
    ("machine", &["model"]),
    ("java_regex", &[]),
    ("schemas", &[]),
    ("planning", &[]),
    ("config", &["model", "java_regex"]),
    ("metadata", &["model", "wire"]),
    ("quotas", &["model"]),
    ("controller", &["model", "machine", "metadata", "config", "quotas", "security", "mirroring"]),
    ("mirroring", &["config", "java_regex", "metadata", "model"]),
    (
        "mirrors",
        &[
            "channels",
            "client",
            "config",
            "host",
            "metadata",
            "mirroring",
            "model",
            "replicas",
            "replication",
            "storage",
            "telemetry",
            "wire",
        ],
    ),
    ("groups", &["model", "machine", "wire", "java_regex"]),
    ("registry", &["model", "schemas"]),
    ("replication", &["model"]),
    ("share", &["model", "share_state"]),
    ("security", &["model", "metadata", "java_regex"]),
    ("share_state", &["model", "machine", "wire"]),
    ("transactions", &["model", "machine", "wire"]),
    ("tiering", &["model", "replication", "wire"]),
    ("host", &["model", "config"]),
    ("tls", &["config", "host"]),
    ("remote_storage", &["model", "config", "host", "tls"]),
    ("decoding", &["host", "schemas", "tls"]),
    ("storage", &["model", "config", "replication", "host"]),
    ("quorum", &["model", "wire", "machine", "metadata", "config", "controller", "storage", "host", "telemetry"]),
    ("telemetry", &["model", "java_regex", "schemas"]),
    ("web", &["host"]),
    ("net", &["model", "host", "quotas", "telemetry", "tls"]),
    ("kerberos", &["host", "security"]),
    ("client", &["model", "wire", "host", "security", "kerberos", "telemetry", "tls"]),
    ("channels", &["client", "config", "host", "kerberos", "security", "tls"]),
    (
        "requests",
        &[
            "model", "wire", "metadata", "config", "security", "host", "kerberos", "storage", "quorum", "net",
            "channels",
        ],
    ),
    (
        "replicas",
        &[
            "mirroring",
            "model",
            "wire",
            "metadata",
            "config",
            "replication",
            "host",
            "storage",
            "client",
            "telemetry",
            "tiering",
            "remote_storage",
        ],
    ),
    ("coordinator_runtime", &["model", "wire", "machine", "metadata", "replication", "host", "storage", "replicas"]),
    ("controller_server", ALL_BELOW_CONTROLLER_SERVER),
    ("broker", ALL_BELOW_BROKER),
    (
        "tools",
        &[
            "planning",
            "mirroring",
            "model",
            "wire",
            "metadata",
            "config",
            "replication",
            "groups",
            "share_state",
            "transactions",
            "security",
            "host",
            "storage",
            "tls",
            "client",
            "channels",
            "decoding",
        ],
    ),
    ("console", &["channels", "config", "decoding", "host", "metadata", "model", "telemetry", "tools", "web"]),
    (
        "ottla",
        &[
            "broker", "client", "config", "console", "host", "metadata", "model", "quorum", "security", "storage",
            "requests", "tools", "wire",
        ],
    ),
    (
        "compat-tests",
        &[
            "checks",
            "groups",
            "history",
            "metadata",
            "model",
            "replication",
            "security",
            "seed",
            "share_state",
            "transactions",
            "wire",
        ],
    ),
    (
        "sim",
        &[
            "broker",
            "checks",
            "client",
            "config",
            "history",
            "host",
            "metadata",
            "model",
            "quorum",
            "replicas",
            "seed",
            "tiering",
            "wire",
            "mirroring",
        ],
    ),
    ("history", &[]),
    ("seed", &[]),
    ("checks", &["seed"]),
    ("scripts", &["checks", "seed"]),
];

/// Dependencies that are permitted only in tests and examples. The tests of any crate may also use `seed`.
const ALLOWED_IN_TESTS: &[(&str, &[&str])] = &[
    ("compat-tests", &["schemas", "tls", "web"]),
    ("ottla", &["telemetry"]),
    ("console", &["broker"]),
    ("controller", &["replication"]),
    ("host", &["host"]),
    ("quorum", &["config"]),
    ("transactions", &["replication"]),
];

const ALL_BELOW_BROKER: &[&str] = &[
    "mirroring",
    "mirrors",
    "java_regex",
    "registry",
    "remote_storage",
    "telemetry",
    "web",
    "model",
    "wire",
    "machine",
    "metadata",
    "config",
    "controller",
    "groups",
    "replication",
    "host",
    "storage",
    "share_state",
    "transactions",
    "quotas",
    "security",
    "tls",
    "quorum",
    "net",
    "client",
    "channels",
    "requests",
    "controller_server",
    "replicas",
    "share",
    "coordinator_runtime",
    "tiering",
];

const ALL_BELOW_CONTROLLER_SERVER: &[&str] = &[
    "mirroring",
    "model",
    "wire",
    "metadata",
    "config",
    "controller",
    "quotas",
    "security",
    "tls",
    "host",
    "quorum",
    "net",
    "client",
    "channels",
    "requests",
    "telemetry",
];

/// Crates without I/O: data types and decision logic. No crate in [`EFFECTS`] may be among their direct or transitive
/// dependencies.
pub const PURE: &[&str] = &[
    "mirroring",
    "telemetry",
    "model",
    "wire",
    "machine",
    "metadata",
    "config",
    "controller",
    "groups",
    "java_regex",
    "planning",
    "registry",
    "quotas",
    "replication",
    "schemas",
    "share",
    "security",
    "share_state",
    "sorting",
    "tiering",
    "transactions",
];

/// External crates with side effects: I/O, clocks or randomness.
const EFFECTS: &[&str] =
    &["async-std", "getrandom", "mio", "openraft", "rand", "rustix", "smol", "socket2", "time", "tokio"];

/// Returns all dependencies within the workspace that are not permitted, and all paths from a pure crate to a crate in
/// [`EFFECTS`].
pub fn violations() -> Result<Vec<String>> {
    // Leave out the dependencies of other platforms, such as WebAssembly.
    let platforms = ["--filter-platform=x86_64-unknown-linux-gnu", "--filter-platform=aarch64-apple-darwin"];
    let metadata = shell::output(shell::cargo(&[&["metadata", "--format-version", "1"], &platforms[..]].concat())?)?;
    let metadata: Value = serde_json::from_str(&metadata).context("cargo metadata did not print JSON")?;
    let graph = Graph::read(&metadata).context("cargo metadata has an unknown format")?;
    let mut violations = Vec::new();
    for (name, dependencies) in &graph.ours {
        let Some((_, allowed)) = ALLOWED.iter().find(|(crate_name, _)| crate_name == name) else {
            violations.push(format!("`{name}` is missing from `ALLOWED` in scripts/tidy/dependencies.rs"));
            continue;
        };
        for dependency in dependencies.iter().filter(|it| graph.ours.contains_key(*it)) {
            let is_runtime = graph.runtime.get(name).is_some_and(|it| it.contains(dependency));
            let is_allowed_in_tests = dependency == "seed"
                || ALLOWED_IN_TESTS.iter().any(|(it, more)| it == name && more.contains(&dependency.as_str()));
            let is_allowed = dependency == "sorting" || allowed.contains(&dependency.as_str());
            if !is_allowed && (is_runtime || !is_allowed_in_tests) {
                violations.push(format!("`{name}` must not depend on `{dependency}`"));
            }
        }
    }
    for name in PURE {
        violations.extend(graph.effects_under(name));
    }
    Ok(violations)
}

/// The dependency graph. An external package is named `NAME@VERSION`: its versions may differ in their effects.
struct Graph {
    /// The crates of the workspace with all direct dependencies, including those of tests and build scripts.
    ours: BTreeMap<String, BTreeSet<String>>,
    /// The runtime dependencies of each package.
    runtime: BTreeMap<String, BTreeSet<String>>,
}

impl Graph {
    fn read(metadata: &Value) -> Option<Self> {
        let mut names = BTreeMap::new();
        for package in metadata["packages"].as_array()? {
            let (name, version) = (package["name"].as_str()?, package["version"].as_str()?);
            let name = if package["source"].is_null() { name.to_owned() } else { format!("{name}@{version}") };
            names.insert(package["id"].as_str()?, name);
        }
        let members: BTreeSet<&str> =
            metadata["workspace_members"].as_array()?.iter().filter_map(Value::as_str).collect();
        let (mut ours, mut runtime) = (BTreeMap::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for node in metadata["resolve"]["nodes"].as_array()? {
            let id = node["id"].as_str()?;
            let name = names.get(id)?.clone();
            let mut all = BTreeSet::new();
            for dependency in node["deps"].as_array()? {
                let dependency_name = names.get(dependency["pkg"].as_str()?)?.clone();
                if dependency["dep_kinds"].as_array()?.iter().any(|kind| kind["kind"].is_null()) {
                    runtime.entry(name.clone()).or_default().insert(dependency_name.clone());
                }
                all.insert(dependency_name);
            }
            if members.contains(id) {
                ours.insert(name, all);
            }
        }
        Some(Self { ours, runtime })
    }

    fn effects_under(&self, name: &str) -> Vec<String> {
        let mut seen = BTreeMap::from([(name, name)]);
        let mut to_visit = vec![name];
        let mut violations = Vec::new();
        while let Some(current) = to_visit.pop() {
            for next in self.runtime.get(current).into_iter().flatten() {
                if seen.contains_key(next.as_str()) {
                    continue;
                }
                seen.insert(next, current);
                to_visit.push(next);
                if next.split_once('@').is_some_and(|(name, _)| EFFECTS.contains(&name)) {
                    violations.push(format!("`{name}` is pure and must not depend on `{next}` (through `{current}`)"));
                }
            }
        }
        violations
    }
}
