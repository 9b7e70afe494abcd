//! The warnings of `ottla cluster health` about groups and voters.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::shell::Shell;

/// Runs a command, and returns its exit code and output.
fn ottla(address: &str, arguments: &str, input: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(arguments.split_whitespace()).args(["--bootstrap-server", address]);
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    process.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = process.wait_with_output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_records_are_a_warning_that_fails_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let running = crate::start(dir.path(), &[("ottla.group.stall.ms", "2000")]).await;
    let address = running.addresses()[0].to_string();
    let run = |arguments: &str| ottla(&address, arguments, "");
    assert_eq!(run("topic create orders").0, Some(0));
    assert_eq!(ottla(&address, "produce orders", "a\nb\nc\nd\n").0, Some(0));
    assert_eq!(run("group seek billing orders --to-offset 1").0, Some(0));
    assert_eq!(run("topic trim orders --to-offset 3").0, Some(0));

    let health = "cluster health --max-disk-usage 100";
    let deadline = host::clock::monotonic().plus_ms(60_000);
    while !run(health).1.contains("warning: group billing: has lost records: offsets 1 to 2 of orders-0") {
        assert!(host::clock::monotonic() < deadline, "{:?}", run(health));
        host::task::sleep(Duration::from_millis(100)).await;
    }
    let (code, json) = run(&format!("{health} --json"));
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!((code, &json["is_healthy"]), (Some(0), &true.into()), "{json}");
    assert_eq!((&json["groups"][0]["kind"], &json["groups"][0]["offset"]), (&"lost".into(), &1.into()));
    assert_eq!(run(&format!("{health} --fail-on-warnings")).0, Some(1));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_controller_is_a_warning_once_there_are_two_brokers() {
    let controller = &format!("127.0.0.1:{}", super::test_port::free_port());
    let listeners = format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let shell = Shell::start(&[("listeners", &listeners), ("controller.quorum.bootstrap.servers", controller)]).await;
    let health = "ottla cluster health --max-disk-usage 100";
    assert!(!shell.ok(health).contains("quorum"));
    let dir = tempfile::tempdir().unwrap();
    let second = super::moves::add_broker(&shell, controller, dir.path(), 2).await;
    shell.until(health, |shown| shown.contains("\nwarning: quorum: controller 1 is the only voter"));
    second.stop().await.unwrap();
    shell.running.stop().await.unwrap();
}
