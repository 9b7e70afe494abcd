//! `ottla user set` on a terminal, and for the user of the brokers.

use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, tcgetattr};

use super::shell::Shell;

/// A pseudo-terminal. `screen` is its master end, where the test writes keystrokes and reads the program's output.
pub struct Terminal {
    screen: File,
    /// The end that the program uses as stdin and stderr.
    pub program: File,
    pub shown: String,
}

impl Terminal {
    pub fn open() -> Self {
        let screen = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&screen).unwrap();
        unlockpt(&screen).unwrap();
        let name = ptsname(&screen, Vec::new()).unwrap().into_string().unwrap();
        let program = OpenOptions::new().read(true).write(true).open(name).unwrap();
        Self { screen: File::from(screen), program, shown: String::new() }
    }

    fn run(&self, arguments: &[&str]) -> Child {
        let side = || Stdio::from(self.program.try_clone().unwrap());
        Command::new(env!("CARGO_BIN_EXE_ottla")).args(arguments).stdin(side()).stderr(side()).spawn().unwrap()
    }

    pub async fn wait_for(&mut self, text: &str) {
        while !self.shown.contains(text) {
            let mut screen = self.screen.try_clone().unwrap();
            let read = host::task::blocking(move || {
                let mut bytes = [0; 1_000];
                let length = screen.read(&mut bytes).unwrap();
                String::from_utf8_lossy(&bytes[..length]).into_owned()
            });
            let read = host::task::timeout(Duration::from_secs(60), read).await;
            self.shown += &read.unwrap_or_else(|_| panic!("{text:?} never appeared in {:?}", self.shown)).unwrap();
        }
    }

    fn shows_input(&self) -> bool {
        tcgetattr(&self.program).unwrap().local_modes.contains(LocalModes::ECHO)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_is_typed_twice_and_not_shown() {
    let dir = tempfile::tempdir().unwrap();
    let running = super::start(dir.path(), &[]).await;
    let address = running.addresses()[0].to_string();
    let mut terminal = Terminal::open();
    let mut process = terminal.run(&["user", "set", "alice", "-b", &address]);
    terminal.wait_for("New password for alice: ").await;
    terminal.screen.write_all(b"secret\n").unwrap();
    terminal.wait_for("Retype the password: ").await;
    terminal.screen.write_all(b"secret\n").unwrap();
    assert!(process.wait().unwrap().success());
    assert!(!terminal.shown.contains("secret") && terminal.shows_input(), "{:?}", terminal.shown);

    // Interrupt the prompt, as Ctrl-C does, and check that echo is restored.
    let mut process = terminal.run(&["user", "set", "bob", "-b", &address]);
    terminal.wait_for("New password for bob: ").await;
    assert!(!terminal.shows_input());
    kill_process(Pid::from_child(&process), Signal::INT).unwrap();
    assert_eq!(process.wait().unwrap().code(), Some(2));
    assert!(terminal.shows_input());
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_comes_from_a_variable_that_is_set() {
    let shell = Shell::start(&[]).await;
    shell.fails("ottla user set alice --password-env SECRET <<< other", "is unset");
    shell.fails("SECRET= ottla user set alice --password-env SECRET", "empty");
    shell.ok("SECRET=wonderland ottla user set alice --password-env SECRET");
    shell.until("ottla user list", |users| users.contains("alice"));
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_replaces_every_credential_unless_a_mechanism_is_named() {
    let shell = Shell::start(&[]).await;
    // The number of iterations shows which command has written a credential.
    for (options, expected) in [
        ("alice --iterations 4097 --mechanism SCRAM-SHA-256", "alice SCRAM-SHA-256 4097"),
        ("alice --iterations 4098", "alice SCRAM-SHA-256 4098 alice SCRAM-SHA-512 4098"),
        ("alice --iterations 4099 --mechanism SCRAM-SHA-512", "alice SCRAM-SHA-256 4098 alice SCRAM-SHA-512 4099"),
        ("bob", "alice SCRAM-SHA-256 4098 alice SCRAM-SHA-512 4099 bob SCRAM-SHA-512 4096"),
    ] {
        shell.ok(&format!("ottla user set {options} --password x"));
        let users = shell.ok("ottla user list");
        assert_eq!(Vec::from_iter(users.split_whitespace().skip(3)).join(" "), expected);
    }
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_to_the_user_of_the_brokers_gets_a_warning() {
    let jaas = r#"org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="x";"#;
    let shell = Shell::start(&[
        ("listeners", "PLAINTEXT://127.0.0.1:0,PEERS://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,PEERS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "PEERS"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
        ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512"),
        ("listener.name.peers.scram-sha-512.sasl.jaas.config", jaas),
    ])
    .await;
    for (line, warns) in [
        ("set node --dry-run", true),
        ("set node --password y", true),
        ("set node --password y --mechanism SCRAM-SHA-256", false),
        ("set alice --password y", false),
        ("delete alice --dry-run", false),
        ("delete alice node", true),
    ] {
        let said = shell.ok(&format!("ottla user {line}"));
        assert_eq!(said.contains("warning: brokers log in to each other as node"), warns, "{line}: {said}");
    }
    shell.running.stop().await.unwrap();
}
