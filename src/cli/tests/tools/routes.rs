//! The HTTP routes of releases keep working, because probes, scrapers and bookmarks depend on them.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

/// Add to this list, and never remove from it.
const RELEASED: &str = "/ /metrics /healthy /ready /style.css /topics /topic /records /record /value /groups /group \
    /transactions /clients /replication /changes /controllers /configs /access /seek /abort /terminate /move /drain \
    /configure /allow /revoke /console.js /icon.svg /login /logout /tail /users /quotas /balance /delete-group \
    /set-user /delete-user /set-quota /remove-quota /create-topic /add-partitions /empty-topic /delete-topic /produce \
    /export /resend /throttle /cancel-moves";
/// The page for an unknown route. A known route that lacks a parameter names it instead.
const UNKNOWN: &str = "there is no such page";

struct Node(Child);

impl Drop for Node {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

fn get(address: &str, route: &str) -> String {
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    write!(stream, "GET {route} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn no_released_route_disappears() {
    let dir = tempfile::tempdir().unwrap();
    let mut ottla = Command::new(env!("CARGO_BIN_EXE_ottla"));
    ottla.args([
        "--console",
        "--metrics=0",
        "--override",
        "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
    ]);
    ottla.current_dir(&dir).env_remove("RUST_LOG").stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut node = Node(ottla.spawn().unwrap());
    let mut log = BufReader::new(node.0.stderr.as_mut().unwrap()).lines().map(Result::unwrap);
    let address = log.find_map(|line| Some(line.split_once("served on http://")?.1.split_once('/')?.0.to_owned()));
    let address = address.expect("the node should log its HTTP address");
    // The console is served once the node has announced itself.
    BufReader::new(node.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    assert!(get(&address, "/absent").contains(UNKNOWN));
    let gone: Vec<_> = RELEASED.split(' ').filter(|route| get(&address, route).contains(UNKNOWN)).collect();
    assert!(gone.is_empty(), "these routes are gone: {gone:?}");
}
