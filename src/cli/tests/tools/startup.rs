//! What `ottla serve` does with its settings, its JAAS file and its output, and what `ottla check-config` predicts.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const JAAS: &str = "-Djava.security.auth.login.config=jaas.conf";
/// Adds the listener `USERS`, which is the first one.
const USERS: &str = "listeners=USERS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT\n\
    sasl.enabled.mechanisms=PLAIN\n";

/// A directory with a `server.properties`.
pub struct Setup {
    pub dir: tempfile::TempDir,
    kafka_opts: String,
}

/// A node in its own process, which is killed when this is dropped.
pub struct Node {
    process: Child,
    /// The address of the first listener.
    pub address: String,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Setup {
    pub fn new(settings: &str) -> Self {
        let setup = Self { dir: tempfile::tempdir().unwrap(), kafka_opts: String::new() };
        let preset = config::preset::single_node().into_iter().map(|(key, value)| format!("{key}={value}\n"));
        let common = "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\noffsets.topic.num.partitions=1\n";
        setup.write("server.properties", &(preset.collect::<String>() + common + settings));
        setup
    }

    fn with_jaas(text: &str, kafka_opts: &str) -> Self {
        let setup = Self { kafka_opts: kafka_opts.to_owned(), ..Self::new(USERS) };
        setup.write("jaas.conf", text);
        setup
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.path().join(name), text).unwrap();
    }

    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        command.args(arguments).current_dir(&self.dir).env_remove("RUST_LOG").env("KAFKA_OPTS", &self.kafka_opts);
        command
    }

    fn serve(&self, stdout: Stdio) -> Child {
        let log = File::create(self.dir.path().join("log")).unwrap();
        self.command(&["serve", "-c", "server.properties"]).stdout(stdout).stderr(log).spawn().unwrap()
    }

    /// Starts the node. Returns its log if it exits instead.
    pub fn start(&self) -> Result<Node, String> {
        let mut node = Node { process: self.serve(Stdio::piped()), address: String::new() };
        let ready = BufReader::new(node.process.stdout.take().unwrap()).lines().next().ok_or_else(|| self.log())?;
        node.address = ready.unwrap().split([' ', ',']).nth(4).unwrap().to_owned();
        Ok(node)
    }

    /// Starts a node with this command, and waits until it is ready. The log also gets the node's stdout.
    pub fn start_with(&self, mut command: Command) -> Node {
        let log = File::create(self.dir.path().join("log")).unwrap();
        let process = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let mut node = Node { process, address: String::new() };
        self.wait_for_log("is ready on ");
        let log = self.log();
        let (_, rest) = log.split_once("is ready on ").unwrap();
        node.address = rest.split([' ', ',']).next().unwrap().to_owned();
        node
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    /// Waits until the log contains `text`.
    pub fn wait_for_log(&self, text: &str) {
        let started = host::clock::monotonic();
        while !self.log().contains(text) {
            assert!(started.elapsed_ms() < 60_000, "{text:?} never appeared in {}", self.log());
            std::thread::yield_now();
        }
    }

    /// Checks that `check-config` and `serve` both refuse the setup, with `reason`, before anything is written.
    fn assert_refused(&self, reason: &str) {
        let Output { status, stdout, .. } = self.command(&["check-config", "server.properties"]).output().unwrap();
        let findings = String::from_utf8(stdout).unwrap();
        assert!(!status.success() && findings.contains(reason), "{reason}: {findings}");
        let log = self.start().err().unwrap_or_else(|| panic!("{reason}: the node should not start"));
        assert!(log.contains(reason), "{reason}: {log}");
        assert!(!self.dir.path().join("ottla-data").exists(), "{reason}");
    }

    fn logs_in(&self, node: &Node, user: &str, password: &str) -> bool {
        let login = format!("sasl.jaas.config={PLAIN} username=\"{user}\" password=\"{password}\";");
        self.connects(node, &login)
    }

    fn connects(&self, node: &Node, login: &str) -> bool {
        self.write("client.properties", &format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n{login}"));
        let arguments = ["cluster", "id", "-b", &node.address, "--command-config", "client.properties"];
        self.command(&arguments).output().unwrap().status.success()
    }
}

#[test]
fn check_config_refuses_what_serve_refuses() {
    let protocols = |broker: &str, controller: &str| {
        format!("listener.security.protocol.map=PLAINTEXT:{broker},CONTROLLER:{controller}\n")
    };
    let plain = "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
                 sasl.mechanism.controller.protocol=PLAIN\n";
    let without_login = |listener: &str| format!("{plain}listener.name.{listener}.plain.sasl.jaas.config={PLAIN};");
    for (settings, reason) in [
        ("authorizer.class.name=kafka.security.authorizer.AclAuthorizer".to_owned(), "AclAuthorizer"),
        ("authorizer.class=x.StandardAuthorizer".to_owned(), "write authorizer.class.name="),
        (protocols("SSL", "PLAINTEXT") + "ssl.client.auth=required", "plaintext.ssl.truststore.location=FILE"),
        ("replica.selector.class=com.example.Selector".to_owned(), "com.example.Selector"),
        ("ottla.metrics.naming=prometheus".to_owned(), "prometheus is unknown"),
        (protocols("SSL", "PLAINTEXT"), "there is no ssl.keystore.location"),
        (protocols("SASL_PLAINTEXT", "PLAINTEXT") + plain, "plain.sasl.jaas.config is not set"),
        (protocols("PLAINTEXT", "SASL_PLAINTEXT") + &without_login("controller"), "has no username"),
    ] {
        Setup::new(&settings).assert_refused(reason);
    }
}

#[test]
fn a_broker_that_is_alone_needs_no_login_of_its_own() {
    let setup = Setup::new(&format!(
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
         listener.name.plaintext.plain.sasl.jaas.config={PLAIN} user_alice=\"a\";"
    ));
    let node = setup.start().unwrap();
    assert!(setup.logs_in(&node, "alice", "a") && !setup.logs_in(&node, "", ""));
    assert!(setup.log().contains("has no username, so this broker cannot connect to other brokers"), "{}", setup.log());
}

#[test]
fn without_a_trust_store_the_system_says_whom_to_trust() {
    let forms = concat!(env!("CARGO_MANIFEST_DIR"), "/../io/tls/testdata/forms");
    let setup = Setup::new(&format!(
        "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.type=PEM\nssl.keystore.location={forms}/p521-sha256.pem"
    ));
    let trusting = |form: &str, arguments: &[&str]| {
        let mut command = setup.command(arguments);
        command.env("SSL_CERT_FILE", format!("{forms}/{form}.pem")).env_remove("SSL_CERT_DIR").output().unwrap()
    };
    // p521.pem contains the node's CA.
    assert!(trusting("p521", &["check-config", "server.properties"]).status.success());
    let findings = String::from_utf8(trusting("version1", &["check-config", "server.properties"]).stdout).unwrap();
    assert!(findings.contains("the system does not trust this node's certificate"), "{findings}");

    let started = Setup { kafka_opts: format!("-Djavax.net.ssl.trustStore={forms}/several.jceks"), ..Setup::new("") };
    started.write("server.properties", &fs::read_to_string(setup.dir.path().join("server.properties")).unwrap());
    let node = started.start().unwrap();
    setup.write("client.properties", "security.protocol=SSL\nssl.endpoint.identification.algorithm=");
    let connect = ["cluster", "id", "-b", &node.address, "--command-config", "client.properties"];
    assert_eq!(["p521", "version1"].map(|form| trusting(form, &connect).status.success()), [true, false]);
}

#[test]
fn a_node_with_tls_refuses_to_skip_the_revocation_checks_of_java() {
    let kafka_opts = || "-Dcom.sun.net.ssl.checkRevocation=true".to_owned();
    let tls = Setup::new("listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT");
    Setup { kafka_opts: kafka_opts(), ..tls }.assert_refused("checkRevocation");
    Setup { kafka_opts: kafka_opts(), ..Setup::new("") }.start().unwrap();
}

#[test]
fn settings_without_effect_are_logged_in_one_line_with_the_reason() {
    let setup = Setup::new("metric.reporters=com.example.Own\nssl.provider=Own\nnum.io.threads=8\n");
    let node = setup.start().unwrap();
    let log = setup.log();
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("without effect")).collect();
    let expected = "metric.reporters (Java classes cannot be loaded); \
                    ssl.provider (TLS does not use Java's security providers)";
    assert!(matches!(lines[..], [line] if line.ends_with(expected) && !line.contains("num.io.threads")), "{log}");

    let create = ["topic", "create", "t", "--config", "compression.lz4.level=3", "-b", &node.address];
    assert!(setup.command(&create).status().unwrap().success());
    setup.wait_for_log("without effect: compression.lz4.level (");
    drop(node);
    let _node = setup.start().unwrap();
    setup.wait_for_log("without effect: compression.lz4.level (");
}

#[test]
fn a_jaas_file_has_system_properties_and_the_users_of_all_modules() {
    let text = format!(
        "KafkaServer {{ {PLAIN} user_admin=\"${{admin.password}}\"; {PLAIN} user_admin=\"later\" user_second=\"2\"; }};\
         users.KafkaServer {{ }}; KafkaClient {{ {PLAIN} password=\"${{unset}}\"; }};"
    );
    // `==` tells Java to read only this file.
    let kafka_opts = "-Dadmin.password=old -Djava.security.auth.login.config==jaas.conf -Dadmin.password=s3cret";
    let setup = Setup::with_jaas(&text, kafka_opts);
    let node = setup.start().unwrap();
    let logins = [("admin", "s3cret"), ("admin", "${admin.password}"), ("admin", "later"), ("second", "2")];
    assert_eq!(logins.map(|(user, password)| setup.logs_in(&node, user, password)), [true, false, false, true]);
}

#[test]
fn a_jaas_file_that_java_rejects_is_refused() {
    let text = format!("KafkaServer {{ {PLAIN} user_admin=\"${{admin.password}}\"; }};");
    Setup::with_jaas(&text, JAAS).assert_refused("admin.password");
    Setup::with_jaas(&text, &format!("{JAAS} -Dadmin.password=")).assert_refused("user_admin");
    let text = "KafkaServer { a.OAuthBearerLoginModule required; a.OAuthBearerLoginModule required a=b; };";
    Setup::with_jaas(text, JAAS).assert_refused("OAuthBearerLoginModule");
}

#[test]
fn client_properties_may_use_config_providers() {
    let setup = Setup::with_jaas(&format!("KafkaServer {{ {PLAIN} user_admin=\"s3cret\"; }};"), JAAS);
    let node = setup.start().unwrap();
    setup.write("secrets", "password=s3cret");
    let login = format!(
        "config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
         sasl.jaas.config={PLAIN} username=\"admin\" password=\"${{file:secrets:password}}\";"
    );
    assert!(setup.connects(&node, &login));
}

#[test]
fn the_clean_stop_of_a_controller_is_not_called_unclean() {
    let setup = Setup::new("process.roles=controller\nlisteners=CONTROLLER://127.0.0.1:0\nmetadata.log.dir=metadata\n");
    let format = ["format", "-t", "random", "-c", "server.properties", "--standalone"];
    assert!(setup.command(&format).output().unwrap().status.success());
    let mut node = setup.start().unwrap();
    kill_process(Pid::from_child(&node.process), Signal::TERM).unwrap();
    assert!(node.process.wait().unwrap().success());
    assert!(!setup.log().contains("unclean"), "{}", setup.log());
}

/// The broker never finishes its start, because its controller is absent.
#[test]
fn the_registry_binds_early_and_listens_late() {
    let controller = host::net::ReservedPort::new().unwrap();
    let tier = tempfile::tempdir().unwrap();
    let registry = format!("127.0.0.1:{}", super::test_port::free_port());
    let setup = Setup::new(&format!(
        "process.roles=broker\nlisteners=PLAINTEXT://127.0.0.1:0\ncontroller.quorum.bootstrap.servers={}\n\
         ottla.schema.registry.listener={registry}\nremote.log.storage.system.enable=true\n{}=file://{}\n",
        controller.address(),
        config::REMOTE_STORAGE_URL,
        tier.path().display(),
    ));
    assert!(setup.command(&["format", "-t", "random", "-c", "server.properties"]).output().unwrap().status.success());
    let node = Node { process: setup.serve(Stdio::null()), address: String::new() };
    // The broker logs this right after it has bound the port.
    setup.wait_for_log("tiered storage is on");
    let error = std::net::TcpStream::connect(&registry).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
    drop(node);

    let _other_program = std::net::TcpListener::bind(&registry).unwrap();
    let log = setup.start().err().unwrap();
    assert!(log.contains(config::REGISTRY_LISTENER) && log.contains("in use"), "{log}");
}

fn full_disk() -> Stdio {
    File::options().write(true).open("/dev/full").unwrap().into()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn a_node_outlives_an_unwritable_stdout() {
    let setup = Setup::new("");
    for arguments in [&["serve", "-c", "server.properties"], &["container", "--mounted", "server.properties"]] {
        let mut command = setup.command(arguments);
        let mut process = command.stdout(full_disk()).stderr(Stdio::piped()).spawn().unwrap();
        let mut log = BufReader::new(process.stderr.take().unwrap()).lines().map(Result::unwrap);
        // The broker has nearly started. It handles the signal after its startup message.
        assert!(log.any(|line| line.contains("loaded all logs")), "{arguments:?}");
        kill_process(Pid::from_child(&process), Signal::TERM).unwrap();
        let log: Vec<String> = log.collect();
        assert_ne!(process.wait().unwrap().code(), Some(101), "{arguments:?}: {log:#?}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn commands_keep_their_exit_codes_if_their_output_is_unwritable() {
    let setup = Setup::new("");
    let code = |arguments: &[&str]| setup.command(arguments).stdout(full_disk()).stderr(full_disk()).status().unwrap();
    assert_eq!(code(&["log", "verify", "absent"]).code(), Some(2));
    assert_eq!(code(&["container", "--print"]).code(), Some(1));
}

#[test]
fn a_connection_that_sends_nothing_is_not_logged_as_a_failed_handshake() {
    use std::io::{Read, Write};
    let stores = concat!(env!("CARGO_MANIFEST_DIR"), "/../io/tls/testdata");
    let setup = Setup::new(&format!(
        "listeners=SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
         listener.security.protocol.map=SSL:SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.location={stores}/broker.p12\nssl.keystore.password=changeit\n"
    ));
    let node = setup.start().unwrap();
    for bytes in [&b""[..], b"not a TLS record"] {
        let mut client = std::net::TcpStream::connect(&node.address).unwrap();
        client.write_all(bytes).unwrap();
        client.shutdown(std::net::Shutdown::Write).unwrap();
        drop(client.read_to_end(&mut Vec::new()));
        if !bytes.is_empty() {
            setup.wait_for_log(&format!("peer={}", client.local_addr().unwrap()));
        }
    }
    assert_eq!(setup.log().matches("the handshake failed").count(), 1, "{}", setup.log());
}

#[test]
fn systemd_learns_when_the_node_is_ready_and_when_it_stops() {
    let setup = Setup::new("");
    let path = setup.dir.path().join("notify");
    let systemd = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
    let next = || {
        let mut message = [0; 64];
        let length = systemd.recv(&mut message).unwrap();
        String::from_utf8_lossy(&message[..length]).into_owned()
    };
    let process = setup.command(&["serve", "-c", "server.properties"]).env("NOTIFY_SOCKET", &path).spawn().unwrap();
    let node = Node { process, address: String::new() };
    assert_eq!(next(), "READY=1");
    kill_process(Pid::from_child(&node.process), Signal::TERM).unwrap();
    assert_eq!(next(), "STOPPING=1");
}

#[test]
fn a_directory_that_was_not_migrated_from_zookeeper_is_refused_untouched() {
    let broker = "process.roles=broker\nlisteners=PLAINTEXT://127.0.0.1:0\n";
    for (settings, folder) in [("", "__cluster_metadata-0"), (broker, "orders-0")] {
        let setup = Setup::new(settings);
        let data = setup.dir.path().join("ottla-data");
        fs::create_dir_all(data.join(folder)).unwrap();
        setup.write("ottla-data/meta.properties", "version=0\nbroker.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n");
        let log = setup.start().err().expect("the node should not start");
        assert!(log.contains("migrate its cluster to KRaft"), "{log}");
        assert_eq!(fs::read_dir(data).unwrap().count(), 2);
    }
}
