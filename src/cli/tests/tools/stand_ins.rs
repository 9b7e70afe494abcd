//! The scripts that stand in for Apache Kafka's in the container image, with the arguments that start scripts pass.

use std::path::Path;
use std::process::Command;

use super::startup::Setup;

/// Runs a shell script in which `docker/kafka/tool` has the names of Kafka's scripts.
fn shell(setup: &Setup, script: &str) -> Result<String, String> {
    let tool = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docker/kafka/tool");
    for name in include_str!("../../../../docker/kafka/tools.txt").lines().chain(["kafka-server-start.sh"]) {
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
fn format_stores_no_empty_cluster_id_or_password() {
    let setup = Setup::new("");
    let format = |options: &str| shell(&setup, &format!("ottla format -c server.properties --standalone {options}"));
    for options in [
        "-t ''",
        "-t ' '",
        "-t id -S 'SCRAM-SHA-256=[name=a,password=]'",
        "-t id -S 'SCRAM-SHA-256=[name=a,salt=eA==,saltedpassword=]'",
        "-t id -S 'SCRAM-SHA-256=[name=,password=a]'",
    ] {
        assert!(format(options).unwrap_err().contains("is empty"), "{options}");
    }
    format("-t id").unwrap();
    format("-t id --ignore-formatted -S 'SCRAM-SHA-256=[name=a,password=]'").unwrap();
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
        for _ in $(seq 600); do grep -qs 'Server started' logs/kafkaServer.out && break; sleep 0.1; done
        grep -q 'Kafka Server started' logs/kafkaServer.out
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

/// Runs each command with `$B` as the option for the address, and looks for a text in its output.
fn expect(settings: &str, steps: &[(&str, Result<&str, &str>)]) {
    let setup = Setup::new(settings);
    let node = setup.start().unwrap();
    for (command, expected) in steps {
        match (shell(&setup, &format!("A={}; B=--bootstrap-server=$A; {command}", node.address)), expected) {
            (Ok(output), Ok(text)) | (Err(output), Err(text)) if output.contains(text) => {}
            (outcome, _) => panic!("{command}: {outcome:?} instead of {expected:?}"),
        }
    }
}

#[test]
fn health_checks_tell_the_state_of_the_cluster() {
    expect(
        "",
        &[
            ("cub kafka-ready -b $A 1 60", Ok("")),
            ("cub kafka-ready -b $A 2 1", Err("expected 2 brokers")),
            ("kafka-cluster cluster-id $B", Ok("Cluster ID: ")),
            ("kafka-metadata-quorum $B describe --status", Ok("\nLeaderId:               1\n")),
            ("kafka-metadata-quorum $B describe --replication", Ok("\t0\tLeader\n")),
            ("kafka-broker-api-versions $B --version", Ok("(Ottla)")),
            ("kafka-topics $B -create --topic t --partition 1 --config retention.ms=5", Ok("Created topic t.")),
            ("kafka-topics $B --list '|| exit 1'", Ok("t\n")),
            ("kafka-topics $B --describe", Ok("retention.ms=5")),
            (
                "x=$(kafka-topics $B --describe --under-replicated-partitions --unavailable-partitions); echo \"<$x>\"",
                Ok("<>"),
            ),
            ("kafka-topics $B --describe --at-min-isr-partitions", Ok("\tTopic: t\tPartition: 0")),
            ("kafka-topics $B --delete --if-exists --topic 't.*'", Err("`ottla topic --help`")),
            ("kafka-topics --zookeeper z --list", Err("'--zookeeper' found; see `ottla topic --help`")),
            ("kafka-leader-election $B", Err("`ottla partition elect --help`")),
            ("kafka-storage info", Err("`ottla format --help`")),
        ],
    );
}

#[test]
fn init_services_set_configurations_users_and_acls() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    expect(
        &format!("{authorizer}\nsuper.users=User:ANONYMOUS"),
        &[
            ("kafka-topics $B --create --topic t --config segment.ms=900000", Ok("")),
            (
                "kafka-configs $B --alter --topic t --add-config 'cleanup.policy=[compact,delete],retention.ms=-1' \
          --delete-config segment.ms",
                Ok("Completed updating config for topic t."),
            ),
            ("kafka-configs $B --alter --topic t --delete-config segment.ms", Ok("Completed")),
            ("kafka-configs $B --alter --topic t --add-config retention.ms=1 --delete-config retention.ms", Err("")),
            ("kafka-configs $B --alter --broker '' --add-config log.retention.ms=1", Err("empty")),
            (
                "kafka-configs $B --describe --entity-type topics; echo end",
                Ok("are:\n  cleanup.policy=compact,delete sensitive=false\n  retention.ms=-1 sensitive=false\nend"),
            ),
            ("kafka-configs $B --alter --topic t --add-config retention.ms=x", Err("retention.ms")),
            ("kafka-configs $B --alter --topic t --add-config cleanup.policy=compact,delete", Err("brackets")),
            ("kafka-configs $B --alter --entity-type brokers --entity-default --add-config log.retention.ms=7", Ok("")),
            ("kafka-configs $B --describe --entity-type brokers --entity-default", Ok("log.retention.ms=7")),
            ("kafka-configs $B --alter --user al --add-config producer_byte_rate=1000", Ok("")),
            ("kafka-configs $B --describe --user al", Ok("producer_byte_rate")),
            ("kafka-configs $B --alter --user al --add-config 'SCRAM-SHA-256=[iterations=4097,password=a]'", Ok("")),
            ("kafka-configs $B --describe --entity-type users --entity-name al", Ok("4097")),
            (
                "kafka-acls $B --add --allow-principal User:al --operation READ --topic t --resource-pattern-type PREFIXED",
                Ok(""),
            ),
            ("kafka-acls $B --add --deny-principal User:al --topic 'pii-*'", Ok("pii-*")),
            ("kafka-acls $B --list", Ok("User:al")),
            ("kafka-acls $B --remove --topic t", Err("`ottla acl --help`")),
        ],
    );
}

#[test]
fn the_console_clients_write_and_read() {
    let lag = "kafka-consumer-groups $B --describe --group g | awk '{ print $2, $6 }'";
    expect(
        "",
        &[
            ("kafka-console-consumer $B --topic t --timeout-ms 50 2>&1", Ok("Processed a total of 0 messages")),
            (
                r"printf 'a:1\nb:2\nc:3\n' | kafka-console-producer --broker-list $A --topic t \
           --property parse.key=true --property key.separator=:",
                Ok(""),
            ),
            (
                "kafka-console-consumer $B --topic t --partition 0 --offset 1 --max-messages 1 \
          --property print.key=true --property print.offset=true 2>&1",
                Ok("Offset:1\tb\t2\nProcessed a total of 1"),
            ),
            (
                "echo group.id=g > c; kafka-console-consumer $B --topic t --consumer.config c --from-beginning --max-messages 2",
                Ok("1\n2\n"),
            ),
            ("kafka-consumer-groups $B --list", Ok("g\n")),
            ("kafka-consumer-groups $B --group g --reset-offsets --all-topics --to-earliest", Ok("")),
            (lag, Ok("t 1\n")),
            (
                "echo enable.auto.commit=false >> c; kafka-console-consumer $B --topic t --consumer.config c --max-messages 1",
                Ok("3\n"),
            ),
            ("ottla consume t -b $A --group g --command-config c --max-messages 1", Ok("3\n")),
            (lag, Ok("t 1\n")),
            ("ottla consume t -b $A --share s --command-config c", Err("enable.auto.commit=false is not supported")),
            (
                "echo auto.offset.reset=smallest > e; ottla consume t -b $A -g h --command-config e --max-messages 1",
                Ok("1\n"),
            ),
            ("echo auto.offset.reset=none > e; ottla consume t -b $A -g h --command-config e", Err("with --from")),
            ("kafka-consumer-groups $B --group g --reset-offsets --topic t --shift-by -2 --execute", Ok("")),
            (lag, Ok("t 3\n")),
            ("kafka-consumer-groups $B --group g --delete --topic t", Err("--topic")),
            ("kafka-consumer-groups $B --group '*' --delete", Err("group * does not exist")),
            ("kafka-consumer-groups $B --group g --delete", Ok("")),
            ("kafka-console-producer $B --topic t --property ignore.error=true", Err("ignore.error is not supported")),
        ],
    );
}

#[test]
fn a_group_is_described_by_its_state_and_by_its_members() {
    let script = "kafka-topics $B --create --topic t --partitions 2
        describe() { kafka-consumer-groups $B --describe --group g \"$@\" | tr -s ' '; }
        ottla consume t --group g -b $A > /dev/null 2>&1 & trap 'kill -9 $!' EXIT
        for _ in $(seq 600); do describe --members | grep -q ' 2$' && break; sleep 0.1; done
        describe --state | sed \"s/$A/ADDRESS/\" | awk '{ print $1, $2, $3, $5, $6 }'
        describe --members | awk '{ print $1, $5 }'";
    let described = "GROUP COORDINATOR (ID) STATE #MEMBERS\ng ADDRESS (1) Stable 1\n \nGROUP #PARTITIONS\ng 2\n";
    expect(
        "group.initial.rebalance.delay.ms=0\n",
        &[
            (script, Ok(described)),
            ("kafka-consumer-groups $B --describe --group g --offsets", Ok("CURRENT-OFFSET")),
            ("kafka-consumer-groups $B --describe --group g --state --members", Err("--members")),
            ("kafka-consumer-groups $B --delete --group g --state", Err("--state")),
        ],
    );
}

#[test]
fn a_container_applies_its_file_by_the_name_in_its_certificate() {
    let trust = "ssl.truststore.type=PEM\nssl.truststore.location=ca.pem\n";
    let setup = Setup::new(&format!(
        "{trust}ssl.keystore.type=PEM\nssl.keystore.location=node.pem\ninter.broker.listener.name=SSL\n\
         listeners=SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0\nadvertised.listeners=SSL://localhost:0\n\
         listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT\n"
    ));
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap().pem();
    setup.write("ca.pem", &certificate);
    setup.write("node.pem", &(key.serialize_pem() + &certificate));
    setup.write("client.properties", &format!("{trust}security.protocol=SSL\n"));
    setup.write("good.yaml", "topics:\n  - name: orders\n");
    let script = "kafka-storage format -t random -c server.properties --standalone
        mkfifo out; export OTTLA_APPLY=good.yaml OTTLA_APPLY_CONFIG=client.properties
        ottla container --config server.properties > out 2>&1 & trap 'kill -9 $!; wait' EXIT
        sed '/is ready on/q; /is not applied/q' out";
    let output = shell(&setup, script).unwrap();
    assert!(output.contains("orders") && output.contains("is ready on"), "{output}");
}

#[test]
fn a_container_applies_its_file_before_it_reports_that_it_is_ready() {
    let setup = Setup::new("");
    setup.write("good.yaml", "topics:\n  - name: orders\n");
    setup.write("bad.yaml", "topix: 1\n");
    shell(&setup, "kafka-storage format -t random -c server.properties --standalone").unwrap();
    let start = "ottla container --config server.properties";
    for (file, cause) in [("bad.yaml", "topix"), ("absent.yaml", "absent.yaml: No such file")] {
        let error = shell(&setup, &format!("OTTLA_APPLY={file} {start}")).unwrap_err();
        assert!(error.contains(cause) && !error.contains("Server started"), "{error}");
    }
    // Once the cluster has a topic, a bad file stops no node.
    for (file, said) in [("good.yaml", "orders"), ("bad.yaml", "topix"), ("absent.yaml", "No such file")] {
        let script = format!(
            "rm -f out; mkfifo out; OTTLA_APPLY={file} {start} > out 2>&1 & trap 'kill -9 $!; wait' EXIT
            sed '/is ready on/q' out"
        );
        let output = shell(&setup, &script).unwrap();
        assert!(output.contains(said) && output.contains("is ready on"), "{output}");
    }
}
