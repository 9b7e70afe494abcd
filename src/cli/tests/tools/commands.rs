//! Special cases of individual commands.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// Runs `ottla` with only these environment variables. Returns stdout if it succeeds, and all output if it fails.
fn ottla(line: &str, variables: &[(&str, &str)]) -> Result<String, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    let output = command.args(line.split_whitespace()).env_clear().envs(variables.iter().copied()).output().unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    if output.status.success() { Ok(stdout) } else { Err(format!("{stdout}{stderr}")) }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_user_removes_both_scram_credentials() {
    let dir = tempfile::tempdir().unwrap();
    let running = super::start(dir.path(), &[]).await;
    let address = running.addresses()[0].to_string();
    let user = |line: &str| ottla(&format!("user {line} -b {address}"), &[]).unwrap();
    let wait_for_credentials = |count: usize| {
        let started = host::clock::monotonic();
        while user("list").matches("alice").count() != count {
            assert!(started.elapsed_ms() < 10_000);
        }
    };
    user("set alice --password secret --mechanism SCRAM-SHA-256");
    user("set alice --password secret --mechanism SCRAM-SHA-512");
    wait_for_credentials(2);
    assert_eq!(user("delete alice"), "alice: deleted\n");
    wait_for_credentials(0);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_topics_reports_an_invalid_topic_name() {
    let dir = tempfile::tempdir().unwrap();
    let running = super::start(dir.path(), &[]).await;
    let address = running.addresses()[0].to_string();
    for action in ["--list", "--describe"] {
        let error =
            ottla(&format!("kafka-script -- kafka-topics --bootstrap-server {address} {action} --topic a/b"), &[])
                .unwrap_err();
        assert!(error.contains("Topic 'a/b'"), "{error}");
    }
    running.stop().await.unwrap();
}

#[test]
fn options_that_precede_the_container_command_are_applied() {
    let line = "--override num.partitions=7 --console container --print";
    let printed = ottla(line, &[("KAFKA_NUM_PARTITIONS", "2")]).unwrap();
    assert!(printed.contains("num.partitions=7\n"), "{printed}");
    assert!(printed.contains(&format!("{}=true\n", config::CONSOLE_ENABLE)), "{printed}");
}

/// The options that enable placeholders such as `${env:NAME}`.
const ENV_PROVIDER: &str = "--override config.providers=env \
    --override config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider";

#[test]
fn config_providers_and_the_jaas_file_apply_without_a_configuration_file() {
    // The invalid node id makes sure that no node starts.
    let error = ottla(&format!("{ENV_PROVIDER} --override node.id=${{env:ID}}"), &[("ID", "seven")]).unwrap_err();
    assert!(error.contains("seven"), "{error}");
    let variables = [("KAFKA_OPTS", "-Djava.security.auth.login.config=absent.conf")];
    let error = ottla("--override node.id=x", &variables).unwrap_err();
    assert!(error.contains("KAFKA_OPTS: absent.conf"), "{error}");
}

#[test]
fn the_jaas_file_applies_to_listeners_set_by_a_config_provider() {
    let dir = tempfile::tempdir().unwrap();
    let jaas = "KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"1\"; };";
    std::fs::write(dir.path().join("jaas.conf"), jaas).unwrap();
    let mut lines: Vec<_> = config::preset::single_node().iter().map(|(key, value)| format!("{key}={value}")).collect();
    lines.push("listeners=${env:LISTENERS}".into());
    lines.push("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT".into());
    lines.push("sasl.enabled.mechanisms=PLAIN".into());
    std::fs::write(dir.path().join("server.properties"), lines.join("\n")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(["serve", "--config", "server.properties"]).args(ENV_PROVIDER.split_whitespace());
    command.env("KAFKA_OPTS", "-Djava.security.auth.login.config=jaas.conf");
    command.env("LISTENERS", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,USERS://127.0.0.1:0");
    let mut node = command.current_dir(dir.path()).stdout(Stdio::piped()).spawn().unwrap();
    let first_line = BufReader::new(node.stdout.take().unwrap()).lines().next();
    node.kill().unwrap();
    node.wait().unwrap();
    assert!(first_line.expect("the node should start").unwrap().starts_with("ottla is ready"));
}

#[test]
fn a_node_starts_despite_a_byte_order_mark_before_a_comment_and_prints_the_url_of_its_console() {
    let dir = tempfile::tempdir().unwrap();
    let mut lines = vec!["\u{feff}# A comment".to_owned()];
    lines.extend(config::preset::single_node().iter().map(|(key, value)| format!("{key}={value}")));
    lines.push("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".into());
    std::fs::write(dir.path().join("server.properties"), lines.join("\n")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    command.args(["serve", "--config", "server.properties", "--console", "--metrics=127.0.0.1:0"]);
    let mut node = command.current_dir(dir.path()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let printed: Vec<_> = BufReader::new(node.stdout.take().unwrap()).lines().map_while(Result::ok).take(2).collect();
    node.kill().unwrap();
    let log = String::from_utf8(node.wait_with_output().unwrap().stderr).unwrap();
    assert!(printed.len() == 2 && printed[0].starts_with("ottla is ready"), "{printed:?} {log}");
    let url = printed[1].strip_prefix("the console is at ").unwrap();
    assert!(!url.ends_with(":0/") && log.contains(&format!("metrics are served on {url}metrics")), "{url} {log}");
}

#[test]
fn a_container_reads_the_jaas_file() {
    // The invalid node id makes sure that no node starts.
    let variables = [("KAFKA_OPTS", "-Djava.security.auth.login.config=absent.conf"), ("KAFKA_NODE_ID", "x")];
    let error = ottla("container", &variables).unwrap_err();
    assert!(error.contains("KAFKA_OPTS: absent.conf"), "{error}");
}

#[test]
fn a_container_finds_its_key_store_and_password_by_file_name() {
    let dir = tempfile::tempdir().unwrap();
    let credentials = dir.path().join("credentials");
    std::fs::write(&credentials, "secret\n").unwrap();
    let variables = [
        ("KAFKA_ADVERTISED_LISTENERS", "SSL://localhost:9093"),
        ("KAFKA_SSL_KEYSTORE_FILENAME", "kafka.jks"),
        ("KAFKA_SSL_KEYSTORE_CREDENTIALS", credentials.to_str().unwrap()),
    ];
    let printed = ottla("container --print", &variables).unwrap();
    assert!(printed.contains("ssl.keystore.location=/etc/kafka/secrets/kafka.jks\n"), "{printed}");
    assert!(printed.contains("ssl.keystore.password=secret\n"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_stops_a_broker_that_is_still_waiting_for_its_controller() {
    let dir = tempfile::tempdir().unwrap();
    let controller = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let voters = format!("1@{}", controller.local_addr().unwrap());
    let variables = [
        ("KAFKA_PROCESS_ROLES", "broker"),
        ("KAFKA_NODE_ID", "2"),
        ("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0"),
        ("KAFKA_LOG_DIRS", dir.path().to_str().unwrap()),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", voters.as_str()),
        ("KAFKA_CONTROLLER_SOCKET_TIMEOUT_MS", "200"),
        ("KAFKA_INITIAL_BROKER_REGISTRATION_TIMEOUT_MS", "4000"),
    ];
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    let process = command.arg("container").env_clear().envs(variables).stderr(Stdio::piped()).spawn().unwrap();
    // Wait for the broker to connect before sending SIGTERM: by then it has installed its signal handlers.
    let has_connected = host::task::timeout(Duration::from_secs(60), controller.accept()).await.is_ok();
    drop(controller);
    kill_process(Pid::from_child(&process), Signal::TERM).unwrap();
    let log = String::from_utf8(process.wait_with_output().unwrap().stderr).unwrap();
    assert!(has_connected && log.contains("stopped by SIGTERM during startup"), "{log}");
}

#[test]
#[cfg(target_os = "linux")]
fn the_program_carries_the_options_of_its_allocator() {
    let printed = ottla("--no-such-option", &[("_RJEM_MALLOC_CONF", "stats_print:true")]).unwrap_err();
    assert!(
        printed.contains("opt.dirty_decay_ms: 200 ") && printed.contains("opt.background_thread: true"),
        "{printed}"
    );
}
