//! The scripts that stand in for Apache Kafka's in the container image, with the arguments that start scripts pass.

use std::path::Path;
use std::process::Command;

use super::startup::Setup;

/// Runs a shell script in which `docker/kafka/tool` has the names of Kafka's scripts.
fn shell(setup: &Setup, script: &str) -> Result<String, String> {
    let tool = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docker/kafka/tool");
    for name in ["kafka-storage", "kafka-server-start.sh", "kafka-topics"] {
        let _ = std::os::unix::fs::symlink(tool, setup.dir.path().join(name));
    }
    let bin = Path::new(env!("CARGO_BIN_EXE_ottla")).parent().unwrap().display();
    let mut command = Command::new("sh");
    command.args(["-ec", &format!("PATH=\"$PWD:{bin}:$PATH\"; {script}")]).current_dir(&setup.dir);
    let output = command.output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
}

#[test]
fn format_takes_a_release_and_no_initial_controllers() {
    let format = |options: &str| {
        let setup = Setup::new("controller.quorum.voters=1@127.0.0.1:9093\n");
        shell(&setup, &format!("kafka-storage format -t -L6g3nShT-eMCtK--X86sw -c server.properties {options}"))
    };
    for (options, version) in [("--release-version 4.0", "4.0-IV3"), ("-r=4.1-IV0 -g", "4.1-IV0"), ("-N", "4.4-IV2")] {
        assert!(format(options).unwrap().contains(version), "{options}");
    }
    for (options, cause) in [
        ("-r 2.8", "from 3.3-IV3"),
        ("-r 4.0 -f metadata.version=25", "not both"),
        ("--standalone --no-initial-controllers", "--no-initial-controllers"),
        ("-I 1@127.0.0.1:9093:Ou_g5_SlSPWt8nAMT5WQMQ", "controller.quorum.voters configures a static one"),
    ] {
        assert!(format(options).unwrap_err().contains(cause), "{options}");
    }
}

#[test]
fn a_random_id_never_starts_with_a_dash() {
    let setup = Setup::new("");
    // The first 16 bytes are encoded as `+AAA...`, which becomes `-AAA...`.
    setup
        .write("head", "#!/bin/sh\nif [ -e drawn ]; then printf a; else : > drawn; printf '\\370'; fi; printf %015d 0");
    let id = shell(&setup, "chmod +x head; kafka-storage random-uuid").unwrap();
    assert_eq!(id, "YTAwMDAwMDAwMDAwMDAwMA\n");
}

/// A script named `ottla` notes the process id of the daemon.
#[test]
fn a_daemon_serves_after_its_start_script_has_returned() {
    let script = r#"export LOG_DIR=logs REAL=$(command -v ottla)
        printf '#!/bin/sh\n[ "$1" != serve ] || echo $$ > pid\nexec "$REAL" "$@"' > ottla && chmod +x ottla
        trap 'kill -9 $(cat pid)' EXIT
        kafka-server-start.sh -daemon server.properties --override num.partitions=2
        for _ in $(seq 600); do grep -qs 'is ready on' logs/kafkaServer.out && break; sleep 0.1; done
        address=$(sed -n 's/^ottla is ready on \([^ ]*\) .*/\1/p' logs/kafkaServer.out)
        topics() { kafka-topics --bootstrap-server "PLAINTEXT://$address" "$@"; }
        topics --create --topic t
        topics --describe --topic t | grep -o 'PartitionCount: [0-9]*'
        topics --alter --topic t --partitions 5
        topics --describe --topic t | grep -o 'PartitionCount: [0-9]*'
        topics --alter --topic t --partitions 4 2>&1 | grep -o INVALID_PARTITIONS
        topics --alter --topic absent --partitions 4 --if-exists
        ottla group seek g t --to-earliest -b "$address" >/dev/null
        topics --list
        topics --list --exclude-internal"#;
    let expected =
        "Created topic t.\nPartitionCount: 2\nPartitionCount: 5\nINVALID_PARTITIONS\n__consumer_offsets\nt\nt\n";
    assert_eq!(shell(&Setup::new(""), script).unwrap(), expected);
}
