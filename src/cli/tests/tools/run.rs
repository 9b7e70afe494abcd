//! `ottla run`: what its command gets, and that nothing stays behind.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;

use super::shell::Shell;

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");
/// Writes a record to the topic `t`, and prints all its records.
const ROUND_TRIP: &str = r#"echo "$$" | "$0" produce t -b "$KAFKA_BOOTSTRAP_SERVERS" >/dev/null &&
    "$0" consume t -b "$KAFKA_BOOTSTRAP_SERVERS" --from beginning --until end"#;

/// The temporary directory of some runs. Its path is in the environment of all their processes.
struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn spawn(&self, options: &str, script: Option<&str>) -> Child {
        let mut command = Command::new(OTTLA);
        command.arg("run").args(options.split_whitespace()).env("TMPDIR", self.0.path()).process_group(0);
        command.args(script.into_iter().flat_map(|script| ["--", "sh", "-c", script, OTTLA]));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    fn output(&self, options: &str, script: Option<&str>) -> (Option<i32>, String) {
        let Output { status, stdout, stderr } = self.spawn(options, script).wait_with_output().unwrap();
        assert_eq!((self.processes(), self.files()), (Vec::new(), 0));
        (status.code(), String::from_utf8([stdout, stderr].concat()).unwrap())
    }

    fn files(&self) -> usize {
        std::fs::read_dir(&self.0).unwrap().count()
    }

    fn processes(&self) -> Vec<Pid> {
        let variable = format!("TMPDIR={}\0", self.0.path().display());
        let has_variable = |dir: &std::fs::DirEntry| {
            std::fs::read(dir.path().join("environ")).is_ok_and(|it| String::from_utf8_lossy(&it).contains(&variable))
        };
        let found = std::fs::read_dir("/proc").into_iter().flatten().flatten().filter(has_variable);
        found.filter_map(|dir| Pid::from_raw(dir.file_name().to_str()?.parse().ok()?)).collect()
    }

    async fn wait_until(&self, is_done: impl Fn(&Self) -> bool) {
        let started = host::clock::monotonic();
        while !is_done(self) {
            assert!(started.elapsed_ms() < 60_000, "{:?}, {} files", self.processes(), self.files());
            host::task::sleep(std::time::Duration::from_millis(10)).await;
        }
    }
}

fn line(run: &mut Child) -> String {
    BufReader::new(run.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap()
}

#[test]
fn twenty_runs_at_once_have_a_cluster_each_and_leave_nothing() {
    let place = Place::new();
    let options = |n: usize| format!("--nodes {} --topic t:2", [3, 1, 1, 1, 1][n % 5]);
    let runs: Vec<Child> = (0..20).map(|n| place.spawn(&options(n), Some(ROUND_TRIP))).collect();
    for run in runs {
        let output = run.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(output.stdout.lines().count(), 1, "{output:?}");
    }
    assert_eq!((place.processes(), place.files()), (Vec::new(), 0));
}

#[test]
fn the_exit_code_is_that_of_a_shell() {
    let place = Place::new();
    for (script, code) in [("exit 7", 7), ("kill -9 $$", 137)] {
        assert_eq!(Place::new().spawn("", Some(script)).wait().unwrap().code(), Some(code));
    }
    let (code, log) = place.output("--log-format json -- no-such-program", None);
    assert!(code == Some(127) && serde_json::from_str::<Value>(&log).is_ok(), "{code:?}: {log}");
    assert_eq!(place.output("-- /dev/null", None).0, Some(126));
    assert_eq!(place.spawn("", Some("kill -INT $$")).wait().unwrap().signal(), Some(Signal::INT.as_raw()));
}

#[test]
fn a_cluster_that_cannot_start_names_the_cause_and_runs_no_command() {
    for (options, code, cause) in [
        ("--topic a/b", 1, "--topic a/b"),
        ("--user alice", 2, "NAME:PASSWORD"),
        ("--user ../a:b", 2, "NAME must"),
        ("--user ANONYMOUS:b", 2, "without a login"),
        ("--user a:b --user a:c", 2, "twice"),
        ("--acls", 2, "--user"),
        ("--tls --override listener.name.clients.ssl.client.auth=required", 2, "chooses listener.name"),
        ("--logs /dev/null/logs", 2, "--logs /dev/null/logs"),
        ("--apply absent.yaml", 2, "absent.yaml"),
        ("--topic t:0", 2, "PARTITIONS"),
        ("--override log.dirs=data", 2, "log.dirs"),
        ("--override num.partitions=many", 2, "num.partitions"),
        ("--nodes 3 --override authorizer.class.name=com.example.Own", 1, "com.example.Own"),
    ] {
        let (status, output) = Place::new().output(options, Some("exit 9"));
        assert!(status == Some(code) && output.contains(cause), "{options}: {status:?}, {output}");
    }
}

#[test]
fn a_temporary_directory_that_log_dirs_cannot_name_is_refused() {
    let (status, output) = Place(tempfile::Builder::new().suffix(",b").tempdir().unwrap()).output("", Some("true"));
    assert!(status == Some(1) && output.contains("without a comma"), "{output}");
}

#[test]
fn a_signal_reaches_the_command_while_its_brokers_still_run() {
    for signal in [Signal::TERM, Signal::INT] {
        let place = Place::new();
        let script =
            format!("bye() {{ {ROUND_TRIP} && exit 5; }}; trap bye TERM INT; echo up; while sleep 0.05; do :; done");
        let mut run = place.spawn("--topic t", Some(&script));
        assert_eq!(line(&mut run), "up");
        kill_process(Pid::from_child(&run), signal).unwrap();
        assert_eq!(run.wait_with_output().unwrap().status.code(), Some(5));
        assert_eq!((place.processes(), place.files()), (Vec::new(), 0));
    }
}

#[test]
fn without_a_command_the_cluster_stays_until_ctrl_c() {
    let place = Place::new();
    let mut run = place.spawn("--nodes 4 --topic t", None);
    drop(run.stdin.take());
    let addresses = line(&mut run).strip_prefix("KAFKA_BOOTSTRAP_SERVERS=").unwrap().to_owned();
    assert_eq!(addresses.split(',').count(), 4);
    let mut client = Command::new("sh");
    assert!(
        client.args(["-c", ROUND_TRIP, OTTLA]).env("KAFKA_BOOTSTRAP_SERVERS", addresses).status().unwrap().success()
    );
    kill_process_group(Pid::from_child(&run), Signal::INT).unwrap();
    assert!(run.wait().unwrap().success());
    assert_eq!((place.processes(), place.files()), (Vec::new(), 0));
}

#[tokio::test]
async fn nothing_stays_after_sigkill() {
    for kill in [kill_process, kill_process_group] {
        let place = Place::new();
        let mut run = place.spawn("--nodes 3", Some("trap '' TERM; echo up; exec sleep 600"));
        assert_eq!(line(&mut run), "up");
        kill(Pid::from_child(&run), Signal::KILL).unwrap();
        run.wait().unwrap();
        place.wait_until(|place| place.processes().is_empty() && place.files() == 0).await;
    }
}

#[tokio::test]
async fn a_command_that_kills_its_run_at_once_does_not_stay() {
    let place = Place::new();
    place.spawn("", Some("kill -9 $PPID; exec sleep 600")).wait().unwrap();
    place.wait_until(|place| place.processes().is_empty() && place.files() == 0).await;
}

#[test]
fn the_arguments_of_the_command_are_not_read_as_options() {
    let output = Place::new().output("-- printf [%s] -- --json -b --help", None);
    assert_eq!(output, (Some(0), "[--][--json][-b][--help]".to_owned()));
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn the_next_run_removes_a_directory_whose_processes_were_all_killed() {
    let place = Place::new();
    let mut run = place.spawn("", None);
    line(&mut run);
    let processes = place.processes();
    // The janitor is frozen first. `ottla run` comes last, as its end would wake frozen processes.
    for signal in [Signal::STOP, Signal::KILL] {
        let others = processes.iter().filter(|pid| **pid != Pid::from_child(&run));
        others.chain([&Pid::from_child(&run)]).for_each(|pid| kill_process(*pid, signal).unwrap());
    }
    run.wait().unwrap();
    assert_eq!(place.files(), 1);
    place.wait_until(|place| place.processes().is_empty()).await;
    // A killed process gives up its environment a moment before its locks.
    place.wait_until(|place| place.spawn("", Some("true")).wait().unwrap().success() && place.files() == 0).await;
}

#[test]
fn a_test_kills_and_starts_nodes_and_keeps_their_records() {
    let place = Place::new();
    let mut run = place.spawn("--nodes 3 --topic t --control", None);
    let first: Value = serde_json::from_str(&line(&mut run)).unwrap();
    let mut ask = |request: &str| -> Value {
        writeln!(run.stdin.as_mut().unwrap(), "{request}").unwrap();
        serde_json::from_str(&line(&mut run)).unwrap()
    };
    let records = || {
        let mut client = Command::new("sh");
        client
            .args(["-c", ROUND_TRIP, OTTLA])
            .env("KAFKA_BOOTSTRAP_SERVERS", first["bootstrap_servers"].as_str().unwrap());
        client.output().unwrap().stdout.lines().count()
    };
    assert_eq!(records(), 1);
    assert_eq!(ask("kill 2")["nodes"][1]["pid"], Value::Null);
    assert_eq!(records(), 2);
    for wrong in ["kill 2", "start 1", "start 4", "pause 1"] {
        assert!(ask(wrong)["error"].is_string(), "{wrong}");
    }
    for request in ["start 2", "stop 1", "kill 2", "kill 3", "start 3", "start 1", "start 2"] {
        assert_eq!(ask(request)["error"], Value::Null, "{request}");
    }
    assert_eq!(records(), 3);
    assert!(run.wait().unwrap().success());
    assert_eq!((place.processes(), place.files()), (Vec::new(), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn inherited_settings_do_not_lead_the_command_to_another_cluster() {
    let real = Shell::start(&[]).await;
    real.ok("ottla topic create real");
    real.until("ottla topic list", |topics| topics.contains("real"));
    real.write(".config/ottla/prod.properties", &format!("bootstrap.servers={}", real.address()));
    real.write(
        "test",
        r#"ottla topic delete sandbox
        test -z "$KAFKA_SASL_PASSWORD"
        grep "$KAFKA_BOOTSTRAP_SERVERS" "$KCAT_CONFIG"
        OTTLA_PROFILE=prod ottla topic delete real 2>&1 | grep 'is set under'
        ottla --profile prod topic describe real
        KAFKA_BOOTSTRAP_SERVERS=$SHOP_BROKERS ottla topic describe real"#,
    );
    real.write("file.yaml", "topics: [{name: sandbox}]\n");
    let inherited =
        "OTTLA_PROFILE=prod KCAT_CONFIG=prod KAFKA_SASL_PASSWORD=prod SHOP_BROKERS=$KAFKA_BOOTSTRAP_SERVERS";
    let output = real.ok(&format!("{inherited} ottla run --apply file.yaml -- sh -e test"));
    assert!(output.contains("SHOP_BROKERS is set"), "{output}");
    let output = real.ok("RUST_LOG=shop=debug ottla run --override num.partition=2 --control");
    assert!(output.contains(r#""OTTLA_PROFILE":null"#) && output.contains("did you mean"), "{output}");
    real.running.stop().await.unwrap();
}

#[test]
fn the_warnings_of_the_nodes_are_shown_once() {
    let options = "--nodes 4 --tls --override num.partition=2 --override metric.reporters=a";
    let (_, output) = Place::new().output(options, Some("true"));
    for (text, count) in
        [("did you mean num.partitions", 1), ("metric.reporters", 1), ("fetching metadata", 0), ("private key", 0)]
    {
        assert_eq!(output.matches(text).count(), count, "{output}");
    }
}

#[test]
fn the_logs_stay_after_a_failure_or_on_request() {
    let place = Place::new();
    for (options, script) in [(String::new(), "false"), (format!("--logs {}", place.0.path().display()), "true")] {
        let output = place.spawn(&options, Some(script)).wait_with_output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        let (_, folder) = stderr.trim_end().split_once("logs are kept in ").expect(&stderr);
        assert!(std::fs::read_to_string(format!("{folder}/node-1.log")).unwrap().contains(" INFO "));
        assert_eq!(std::fs::read_dir(folder).unwrap().count(), 1);
    }
    assert_eq!((place.processes(), place.files()), (Vec::new(), 2));
}

#[test]
fn users_log_in_over_tls_with_the_rights_of_the_applied_file() {
    let place = Place::new();
    let options = r#"--nodes 3 --tls --user a:p"\ä:,= --user b:b --acls --override super.users=User:b --apply -"#;
    let script = r#"set -e
        scram='sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=b'
        echo one | "$0" produce t
        "$0" topic list -X sasl.mechanism=SCRAM-SHA-256 -X "$scram password=b;"
        "$0" topic list -X sasl.mechanism=SCRAM-SHA-512 -X "$scram password=b;"
        (! "$0" topic list -X sasl.mechanism=SCRAM-SHA-512 -X "$scram password=wrong;")
        (! "$0" topic list -X security.protocol=SASL_PLAINTEXT)
        (! "$0" topic delete t)
        "$0" consume t --from beginning --until end --command-config "${OTTLA_RUN_CONFIG%/*}/b.properties""#;
    let mut run = place.spawn(options, Some(script));
    let file = "topics: [{name: t, partitions: 3}]\nacls: [{principal: 'User:a', topic: t, allow: [Write]}]";
    writeln!(run.stdin.take().unwrap(), "{file}").unwrap();
    let output = run.wait_with_output().unwrap();
    assert!(output.status.success() && output.stdout.ends_with(b"one\n"), "{output:?}");
    let stderr = String::from_utf8(output.stderr).unwrap();
    for text in ["authentication failed", "handshake failed", "User:a is Denied"] {
        assert!(stderr.lines().any(|line| line.contains("WARN node") && line.contains(text)), "{text}: {stderr}");
    }
}

#[test]
fn the_owner_of_a_topic_applies_it_without_a_denial() {
    for on_cluster in ["IdempotentWrite", "Describe, DescribeConfigs"] {
        let place = Place::new();
        let mut run = place.spawn("--user a:a --acls --apply -", Some(r#"echo 'topics: [{name: t}]' | "$0" apply -"#));
        let of_topic = "{principal: 'User:a', topic: t, allow: All}";
        let of_cluster = format!("{{principal: 'User:a', cluster: true, allow: [{on_cluster}]}}");
        writeln!(run.stdin.take().unwrap(), "acls: [{of_topic}, {of_cluster}]").unwrap();
        let output = run.wait_with_output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success() && !stderr.contains("Denied"), "{on_cluster}: {stderr}");
    }
}

#[test]
fn a_producer_is_denied_only_the_right_that_it_needs() {
    for right in ["Write", "Read"] {
        let place = Place::new();
        let mut run = place.spawn("--user a:a --acls --apply -", Some(r#"echo one | "$0" produce t"#));
        let file = format!("topics: [{{name: t}}]\nacls: [{{principal: 'User:a', topic: t, allow: [{right}]}}]");
        writeln!(run.stdin.take().unwrap(), "{file}").unwrap();
        let output = run.wait_with_output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        if right == "Write" {
            assert!(output.status.success() && !stderr.contains("Denied"), "{stderr}");
        } else {
            assert!(!output.status.success() && stderr.contains("User:a is Denied operation = WRITE"), "{stderr}");
        }
    }
}

#[test]
fn the_printed_variables_connect_to_a_cluster_with_only_tls_or_only_users() {
    for options in ["--tls", "--user a:it's$x"] {
        let place = Place::new();
        let mut run = place.spawn(&format!("{options} --topic t"), None);
        let mut script = "set -ae\n".to_owned();
        let mut output = BufReader::new(run.stdout.take().unwrap());
        while !script.contains("OTTLA_RUN_CONFIG") && output.read_line(&mut script).unwrap() > 0 {}
        let client = Command::new("/bin/sh").args(["-c", &(script + ROUND_TRIP), OTTLA]).env_clear().output().unwrap();
        kill_process(Pid::from_child(&run), Signal::TERM).unwrap();
        assert!(run.wait().unwrap().success() && client.status.success(), "{client:?}");
    }
}
