//! The schema registry of running nodes.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;

use serde_json::{Value, json};

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

/// An `ottla run --control`, and the last line that it has printed.
struct Cluster(Child, Value);

impl Cluster {
    fn start(options: &str) -> Self {
        let mut run = Command::new(OTTLA);
        run.args(["run", "--registry", "--control"]).args(options.split_whitespace());
        let mut cluster = Self(run.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap(), Value::Null);
        cluster.read_state();
        assert_eq!(cluster.1["environment"]["SCHEMA_REGISTRY_URL"], cluster.1["nodes"][0]["registry"]);
        cluster
    }

    fn read_state(&mut self) {
        let line = BufReader::new(self.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        self.1 = serde_json::from_str(&line).unwrap();
        assert_eq!(self.1["error"], Value::Null);
    }

    fn tell(&mut self, action: &str, node: usize) {
        writeln!(self.0.stdin.as_mut().unwrap(), "{action} {node}").unwrap();
        self.read_state();
    }

    fn clients(&self, headers: &'static str) -> Vec<Client> {
        let urls = self.1["nodes"].as_array().unwrap().iter().map(|node| node["registry"].as_str().unwrap());
        urls.map(|url| Client { address: url.trim_start_matches("http://").to_owned(), headers }).collect()
    }

    /// Runs a script in which `$0` is `ottla`, and returns all its output.
    fn shell(&self, script: &str) -> String {
        let variables = self.1["environment"].as_object().unwrap().iter();
        let variables = variables.filter_map(|(name, value)| Some((name, value.as_str()?)));
        let output = Command::new("sh").args(["-c", script, OTTLA]).envs(variables).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // This closes its stdin first, which ends the run.
        self.0.wait().unwrap();
    }
}

struct Client {
    address: String,
    headers: &'static str,
}

impl Client {
    fn try_call(&self, request: &str, body: &str) -> io::Result<(u16, Value)> {
        let (mut stream, mut response) = (TcpStream::connect(&self.address)?, String::new());
        let head = format!("{request} HTTP/1.0\r\n{}Content-Length: {}", self.headers, body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok((head[9..12].parse().unwrap(), serde_json::from_str(body)?))
    }

    /// Repeats a request while the registry is not available.
    fn call(&self, request: &str, body: &str) -> (u16, Value) {
        let answers = (0..10).map(|_| self.try_call(request, body).unwrap());
        answers.inspect(|answer| eprintln!("{request}: {answer:?}")).find(|(status, _)| *status < 500).unwrap()
    }

    fn register(&self, subject: &str) -> (u16, Value) {
        self.call(&format!("POST /subjects/{subject}-value/versions"), &fixed(subject))
    }
}

fn fixed(name: &str) -> String {
    json!({"schema": json!({"type": "fixed", "name": name, "size": 1}).to_string()}).to_string()
}

/// Registers schemas on all nodes in turn, until nobody listens. Each must at once be known to the next node.
fn write(writer: usize, clients: &[Client], acknowledged: &mpsc::SyncSender<(i64, String)>) {
    let started = host::clock::monotonic();
    for round in (writer..usize::MAX).take_while(|_| started.elapsed_ms() < 300_000) {
        let name = format!("w{writer}_{round}");
        let answer = clients[round % 3].try_call(&format!("POST /subjects/{name}/versions"), &fixed(&name));
        let Ok((..500, answer)) = answer else { continue };
        let id = answer["id"].as_i64().unwrap();
        if let Ok((..500, found)) = clients[(round + 1) % 3].try_call(&format!("GET /schemas/ids/{id}"), "") {
            assert_eq!(found["schema"], answer["schema"], "{found}");
        }
        if acknowledged.send((id, name)).is_err() {
            return;
        }
    }
}

#[test]
fn no_schema_is_lost_and_no_id_is_given_twice_while_nodes_are_killed() {
    let mut cluster = Cluster::start("--nodes 3");
    let (clients, mut names) = (&cluster.clients(""), BTreeMap::new());
    std::thread::scope(|scope| {
        let (sender, acknowledged) = mpsc::sync_channel(16);
        for (writer, sender) in vec![sender; 8].into_iter().enumerate() {
            scope.spawn(move || write(writer, clients, &sender));
        }
        for (action, node) in [1, 2, 3].into_iter().flat_map(|node| [("kill", node), ("start", node)]) {
            for _ in 0..60 {
                let (id, name) = acknowledged.recv().unwrap();
                assert_eq!(names.insert(id, name), None, "id {id}");
            }
            cluster.tell(action, node);
        }
    });
    for client in clients {
        let (_, all) = client.call("GET /schemas", "");
        let all = all.as_array().unwrap();
        let stored = BTreeMap::from_iter(all.iter().map(|it| (it["id"].as_i64().unwrap(), &it["subject"])));
        assert_eq!(stored.len(), all.len());
        assert_eq!(names.iter().find(|(id, name)| stored.get(id) != Some(&&json!(name))), None);
    }
}

#[test]
fn the_topic_is_guarded_and_a_deleted_id_stays_taken() {
    let mut cluster = Cluster::start("");
    let client = cluster.clients("").remove(0);
    let refused = cluster.shell("$0 topic create _schemas -p 1");
    assert!(refused.contains("cleanup.policy=compact"), "{refused}");
    assert_eq!(client.register("a").1["id"], 1);
    for (script, reason) in [
        ("$0 topic delete _schemas", "cannot be deleted"),
        ("$0 config set --topic _schemas cleanup.policy=delete", "must have cleanup.policy=compact"),
        ("$0 config unset --topic _schemas cleanup.policy", "must have cleanup.policy=compact"),
        ("$0 config set --topic _schemas unclean.leader.election.enable=true", "enable=false"),
        ("$0 config set --topic _schemas delete.retention.ms=1", "at least an hour"),
        ("$0 topic alter _schemas --partitions 2", "must have one partition"),
        ("echo k:x | $0 produce _schemas -k :", "a second writer"),
    ] {
        let output = cluster.shell(script);
        assert!(output.contains(reason), "{script}: {output}");
    }
    for query in ["", "?permanent=true"] {
        assert_eq!(client.call(&format!("DELETE /subjects/a-value{query}"), ""), (200, json!([1])));
    }
    assert_eq!(client.call("GET /schemas/ids/1", "").0, 404);
    cluster.tell("kill", 1);
    cluster.tell("start", 1);
    assert_eq!(client.register("b").1["id"], 2);
    let forger = cluster.clients("Origin: http://example.com\r\nContent-Type: text/plain\r\n").remove(0);
    assert_eq!(forger.register("c").0, 415);
}

#[test]
fn a_user_needs_a_password_and_the_rights_on_the_topic() {
    let cluster = Cluster::start("--nodes 2 --acls --user admin:x --user bob:b --override super.users=User:admin");
    let granted = cluster.shell("$0 acl add --allow-principal User:bob --operation write --topic own");
    // bob:x, then bob:b.
    for headers in ["", "Authorization: Bearer x\r\n", "Authorization: Basic Ym9iOng=\r\n"] {
        assert_eq!(cluster.clients(headers)[0].call("GET /subjects", "").0, 401);
    }
    for (bob, part) in cluster.clients("Authorization: Basic Ym9iOmI=\r\n").iter().zip(["key", "value"]) {
        // The ACL may not have reached both brokers yet.
        let register = || bob.call(&format!("POST /subjects/own-{part}/versions"), &fixed("F")).0;
        assert!((0..1_000).any(|_| register() == 200), "{granted}");
        assert_eq!(bob.register("other").0, 403);
        assert_eq!(bob.call(&format!("DELETE /subjects/own-{part}"), "").0, 403);
    }
}

#[test]
fn a_topic_takes_only_records_with_a_schema_of_its_subject() {
    let cluster = Cluster::start("--nodes 2");
    let client = cluster.clients("").remove(0);
    cluster.shell("$0 topic create t -p 2 --config confluent.value.schema.validation=true");
    let produce = |value: &str| {
        cluster.shell(&format!("for p in 0 1; do printf '{value}' | $0 produce t -p $p || exit; done; echo taken"))
    };
    let refuses = |value: &str, reason: &str| {
        let output = produce(value);
        assert!(output.contains(reason) && !output.contains("taken"), "{output}");
    };
    refuses("plain", "has no schema id");
    refuses(r"\0\0\0\0\2x", "not registered under the subject t-value");
    assert_eq!([&client.register("other").1["id"], &client.register("t").1["id"]], [1, 2]);
    assert!(produce(r"\0\0\0\0\2x").contains("taken"));
    refuses(r"\0\0\0\0\2x\n\0\0\0\0\1x", "schema id 1,");
}

#[test]
fn no_topic_can_demand_a_schema_without_a_registry() {
    let create = "topic create t --config confluent.key.schema.validation=true".split(' ');
    let output = Command::new(OTTLA).args(["run", "--", OTTLA]).args(create).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("needs ottla.schema.registry.listener"), "{output:?}");
}

#[test]
fn large_requests_are_answered_or_refused_and_give_their_memory_back() {
    let cluster = Cluster::start("");
    let client = &cluster.clients("").remove(0);
    let body = &json!({"schema": "\"int\"", "padding": "x".repeat(4_000_000)}).to_string();
    let check = "POST /compatibility/subjects/s/versions";
    std::thread::scope(|scope| {
        for _ in 0..16 {
            scope.spawn(|| {
                let (status, answer) = client.try_call(check, body).unwrap();
                assert!(status == 200 || answer["error_code"] == 50002, "{answer}");
            });
        }
        assert_eq!(client.register("small").0, 200);
    });
    assert_eq!(client.call(check, body).0, 200);
}
