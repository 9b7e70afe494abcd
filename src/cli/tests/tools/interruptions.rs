//! A command keeps its `--timeout`, and says at a signal what it has done.

use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::shell::Shell;

fn spawn(shell: &Shell, line: &str) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(line.split(' ')).args(["-b", &shell.address()]).env_clear();
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Returns the output of a command that SIGTERM has killed. Its stdin stays open until then.
fn terminate(mut child: Child) -> String {
    let _stdin = child.stdin.take();
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.signal(), Some(Signal::TERM.as_raw()), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_ends_a_command_with_its_report() {
    let shell = Shell::start(&[]).await;
    let mut producer = spawn(&shell, "produce t --json");
    producer.stdin.as_mut().unwrap().write_all(b"a\nb\nc\nunfinished").unwrap();
    shell.until("ottla consume t --from earliest --until end", |it| it == "a\nb\nc\n");
    let report: Value = serde_json::from_str(&terminate(producer)).unwrap();
    assert_eq!((&report["records"], &report["rest"]["from_line"]), (&json!(3), &json!(4)));
    assert_eq!(report["error"]["code"], "INTERRUPTED");

    // More than a pipe holds, so the command is reading when the write returns.
    let mut blocked = spawn(&shell, "apply -");
    blocked.stdin.as_mut().unwrap().write_all(&vec![b'\n'; 2 << 20]).unwrap();
    assert!(terminate(blocked).starts_with("interrupted by SIGTERM"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn producers_and_consumers_outlive_their_timeout_unless_the_broker_is_gone() {
    let shell = Shell::start(&[]).await;
    let mut producer = spawn(&shell, "produce t --timeout 3s");
    producer.stdin.as_mut().unwrap().write_all(b"a\n").unwrap();
    shell.until("ottla consume t --from earliest --until end", |it| it == "a\n");
    let mut consumer = spawn(&shell, "consume t --from earliest --timeout 3s");
    std::io::Read::read_exact(consumer.stdout.as_mut().unwrap(), &mut [0; 2]).unwrap();
    // The time itself is under test: `--timeout` does not limit a command whose broker responds.
    host::task::sleep(Duration::from_millis(3_200)).await;
    producer.stdin.as_mut().unwrap().write_all(b"b\n").unwrap();
    std::io::Read::read_exact(consumer.stdout.as_mut().unwrap(), &mut [0; 2]).unwrap();
    shell.running.stop().await.unwrap();
    let stopped = host::clock::monotonic();
    producer.stdin.as_mut().unwrap().write_all(b"c\n").unwrap();
    let output = producer.wait_with_output().unwrap();
    assert!(output.status.code() == Some(1) && output.stdout.starts_with(b"t: 2 records written"), "{output:?}");
    assert_eq!(consumer.wait().unwrap().code(), Some(1));
    assert!(stopped.elapsed_ms() < 60_000, "without --timeout, they wait for two minutes");
}
