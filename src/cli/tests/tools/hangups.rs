//! What SIGHUP does to a node.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};

use crate::startup::Setup;

/// Starts a node through `launcher`, and sends it SIGHUP when it is ready. Returns its process and its address.
fn hang_up(setup: &Setup, launcher: &str) -> (Child, String) {
    let log = File::create(setup.dir.path().join("log")).unwrap();
    let mut command = Command::new(launcher);
    command.args([env!("CARGO_BIN_EXE_ottla"), "serve", "-c", "server.properties"]).current_dir(&setup.dir);
    let mut process = command.env_remove("RUST_LOG").stdout(Stdio::piped()).stderr(log).spawn().unwrap();
    let ready = BufReader::new(process.stdout.take().unwrap()).lines().next().expect("the node should start").unwrap();
    kill_process(Pid::from_child(&process), Signal::HUP).unwrap();
    (process, ready.split([' ', ',']).nth(4).unwrap().to_owned())
}

#[tokio::test]
async fn sighup_stops_a_node_cleanly_with_exit_code_129() {
    // The tests may run under `nohup`. A signal that this process catches is not ignored by its children.
    let _caught = signal(SignalKind::hangup()).unwrap();
    let setup = Setup::new("");
    let (mut process, _) = hang_up(&setup, "env");
    assert_eq!(process.wait().unwrap().code(), Some(129), "{}", setup.log());
    assert!(setup.log().contains("SIGHUP: stopping") && setup.log().contains("stopped"), "{}", setup.log());
}

#[test]
fn sighup_stays_ignored_under_nohup() {
    let setup = Setup::new("");
    let (mut process, address) = hang_up(&setup, "nohup");
    let serves = setup.command(&["cluster", "id", "-b", &address]).output().unwrap().status.success();
    kill_process(Pid::from_child(&process), Signal::TERM).unwrap();
    assert_eq!((serves, process.wait().unwrap().code()), (true, Some(0)), "{}", setup.log());
}
