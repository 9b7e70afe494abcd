//! The output of every command with `--json` conforms to its schema in `docs/json-schemas.json`.

use std::collections::BTreeSet;
use std::process::{Command, Output};

use jsonschema::Validator;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    FindCoordinatorRequest, InitProducerIdRequest, ProduceRequest, TopicName, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use model::batch::{BatchBuilder, BatchSettings};
use model::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use serde_json::{Value, json};
use tools::queries::Options;

use super::start;

/// The JAAS login that the node uses, as the super user `node`. The commands log in as that user too, because
/// delegation token requests require an authenticated client.
const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"n\"";

/// Commands that print a result. Some of the results include errors for individual items, such as a missing topic.
const SUCCEEDING: &str = "
broker drain 1 --dry-run
topic create orders payments --partitions 2
topic create orders other --dry-run
topic list --internal
topic list --unused 1h
client list --internal
produce orders --file {dir}/records --key-separator : --partition 0
consume orders --from-beginning --until latest
consume orders --from-beginning --group readers --max-messages 1
topic describe orders
topic copy orders copied --all-groups --dry-run
topic backup orders --to {dir}/backup
topic restore {dir}/backup --as restored
topic alter orders absent --partitions 3
topic delete payments absent --dry-run
topic trim orders:0 --to-offset 1
group seek readers orders --to-earliest
group list
group list --topic orders
profile list
group describe readers
group delete-offsets readers orders:0
group delete readers absent
config set --topic orders retention.ms=1000 --force
config list
config get --topic orders --all
config get --broker 1 --all
config diff --topic orders
config unset --topic orders retention.ms
partition list
partition move --topic orders --replication-factor 1
partition elect --topic orders
partition verify
partition skip --topic orders
broker list
audit
broker can-stop 1
rule set x --topics x --protected
rule list
rule delete x
cluster balance
cluster id
cluster quorum
cluster quorum add-controller 2
cluster quorum remove-controller 1 --dry-run
cluster health
cluster traffic
cluster features list
cluster features upgrade --feature transaction.version=2 --dry-run
cluster features downgrade --feature transaction.version=1 --dry-run
cluster unregister 7
acl add --allow-principal User:alice --operation Read --topic orders
acl add --allow-principal User:alice --operation Read --topic orders --dry-run
acl list
acl why User:alice Read topic:orders
acl why User:alice Write topic:orders
acl remove --topic orders
quota set --user alice producer_byte_rate=1000
quota list
apply {dir}/cluster.yaml
export
topic create orders --if-not-exists
produce orders --file {dir}/records --key-separator =
quota remove --user alice
user set alice --password secret
user list
user delete alice
token create --renewer-principal User:alice
token list
txn list
txn describe copier
txn producers payments
txn blocking
txn hanging payments --max-transaction-timeout 1s
txn abort payments 0 --start-offset 0 --force
txn terminate copier
schema register s {dir}/s.avsc
schema check s {dir}/s.avsc
schema list
schema get s
schema diff s 1 1
schema config s --compatibility full
schema export
schema import {dir}/schemas.json
schema delete s absent
check-config {dir}/server.properties
migrate check --config {dir}/server.properties
";

/// Commands that fail, each with its expected error code. `Tools::ottla` makes two of them fail: it gives
/// `topic describe` (without a topic) an unreachable address, and `topic list` a wrong password.
const FAILING: &[(&str, &str)] = &[
    ("topic describe absent", "UNKNOWN_TOPIC_OR_PARTITION"),
    ("topic describe", "CONNECTION_FAILED"),
    ("topic list", "LOGIN_FAILED"),
    ("topic create", "INVALID_USAGE"),
    ("config diff --topic a --broker 1", "INVALID_USAGE"),
    ("log verify {dir}/absent", "INVALID_USAGE"),
];

struct Tools {
    dir: tempfile::TempDir,
    address: String,
    schemas: Value,
    /// The commands that have been run and whose output matched their schema.
    valid: BTreeSet<String>,
}

impl Tools {
    fn ottla(&self, line: &str) -> Output {
        let dir = self.dir.path().display().to_string();
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        command.args(line.split_whitespace().map(|word| word.replace("{dir}", &dir))).arg("--json");
        if !line.starts_with("log ") && !line.starts_with("check-config ") {
            let address = if line == "topic describe" { "127.0.0.1:1" } else { &self.address };
            let login = if line == "topic list" { "wrong.properties" } else { "client.properties" };
            command.args(["--bootstrap-server", address, "--command-config", &format!("{dir}/{login}")]);
        }
        command.output().unwrap()
    }

    /// Runs a command and checks each object that it prints.
    fn check(&mut self, line: &str) -> Vec<Value> {
        let commands = self.schemas["commands"].as_object().unwrap();
        let command = commands.keys().filter(|command| line.starts_with(*command)).max_by_key(|command| command.len());
        let command = command.unwrap_or_else(|| panic!("`{line}` has no schema")).clone();
        let validator = self.validator(&self.schemas["commands"][&command]);
        let output = self.ottla(line);
        let printed = String::from_utf8(output.stdout).unwrap();
        let objects: Vec<Value> = printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(!objects.is_empty(), "`{line}` should print JSON: {}", String::from_utf8_lossy(&output.stderr));
        for object in &objects {
            let errors: Vec<String> = validator.iter_errors(object).map(|error| error.to_string()).collect();
            assert!(errors.is_empty(), "`{line}` should match its schema, but printed {object}: {errors:?}");
        }
        self.valid.insert(command);
        objects
    }

    fn check_error(&self, line: &str, code: &str) {
        let output = self.ottla(line);
        let error: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(self.validator(&self.schemas["error"]).is_valid(&error), "`{line}` should match the schema: {error}");
        assert_eq!(error["error"]["code"], code, "`{line}` should print the expected error code: {error}");
        assert_eq!(output.status.code(), Some(if code == "INVALID_USAGE" { 2 } else { 1 }), "`{line}`");
    }

    fn validator(&self, schema: &Value) -> Validator {
        let mut schema = schema.clone();
        schema["$defs"] = self.schemas["$defs"].clone();
        jsonschema::validator_for(&schema).unwrap()
    }
}

/// Makes the schemas reject unknown fields. The published schemas allow them, because later versions may add fields.
fn reject_unknown_fields(schema: &mut Value) {
    match schema {
        Value::Object(object) => {
            if object.get("properties").is_some_and(Value::is_object) {
                object.insert("additionalProperties".to_owned(), json!(false));
            }
            object.values_mut().for_each(reject_unknown_fields);
        }
        Value::Array(values) => values.iter_mut().for_each(reject_unknown_fields),
        _ => {}
    }
}

/// Runs the commands that need a second cluster.
async fn check_mirror(tools: &mut Tools) {
    let source = start(&tools.dir.path().join("source"), &[]).await;
    let address = source.addresses()[0].to_string();
    let options = Options { bootstrap_server: vec![address.clone()], ..Options::default() };
    let cluster = tools::queries::connect(&options).await.unwrap();
    tools::queries::run(cluster, &["topic", "create", "copied"].map(str::to_owned)).await.unwrap();
    tools.check(&format!("mirror create old --from {address}"));
    for command in [
        "describe old --wait --max-wait 1m",
        "list",
        "pause old",
        "resume old",
        "refill old --topic copied --dry-run",
        "failover old --dry-run",
        "promote old --max-wait 1m",
        "delete old",
    ] {
        assert_eq!(tools.check(&format!("mirror {command}"))[0]["error"], Value::Null, "{command}");
    }
    source.stop().await.unwrap();
}

/// Leaves a transaction open, with a record in a partition.
pub(super) async fn begin_transaction(options: &Options) {
    let mut cluster = tools::queries::connect(options).await.unwrap();
    let id = TransactionalId(StrBytes::from_static_str("copier"));
    // Send FindCoordinator to create `__transaction_state`, and retry InitProducerId until the coordinator is ready.
    let find = FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![id.0.clone()]);
    let init =
        InitProducerIdRequest::default().with_transactional_id(Some(id.clone())).with_transaction_timeout_ms(60_000);
    let producer = loop {
        cluster.call(&find).await.unwrap();
        let producer = cluster.call(&init).await.unwrap();
        if producer.error_code == 0 {
            break producer;
        }
        host::task::sleep(std::time::Duration::from_millis(10)).await;
    };
    let settings = BatchSettings {
        producer_id: ProducerId(producer.producer_id.0),
        producer_epoch: ProducerEpoch(producer.producer_epoch),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    };
    let mut batch = BatchBuilder::new(settings);
    batch.append(None, Some(b"open"), &[], Timestamp(1));
    let partition = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default()
        .with_name(TopicName(StrBytes::from_static_str("payments")))
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_transactional_id(Some(id))
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![topic]);
    let response = cluster.call(&request).await.unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_output_of_every_command_matches_its_schema() {
    let dir = tempfile::tempdir().unwrap();
    let client = |password: &str| {
        let login = LOGIN.replace("\"n\"", &format!("\"{password}\""));
        format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login};\n")
    };
    let file = |name: &str, content: &str| std::fs::write(dir.path().join(name), content).unwrap();
    file("client.properties", &client("n"));
    file("wrong.properties", &client("x"));
    file("cluster.yaml", "topics: [{name: new, partitions: 1}]\nacls: [{principal: User:b, topic: new, deny: All}]");
    file("s.avsc", r#""int""#);
    file("schemas.json", r#"{"versions": [], "settings": {"s": {"mode": "READWRITE"}}}"#);
    file("records", "a:1\nb:2\nc:3\n");
    file("server.properties", "process.roles=broker\nnonsense=1\n");
    let jaas = format!("{LOGIN} user_node=\"n\";");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &*jaas),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:node;User:ANONYMOUS"),
        ("ottla.schema.registry.listener", "127.0.0.1:0"),
        ("delegation.token.secret.key", "secret"),
    ];
    let running = start(dir.path(), &settings).await;
    let address = running.addresses()[0].to_string();
    let options = Options {
        bootstrap_server: vec![address.clone()],
        command_config: Some(dir.path().join("client.properties")),
        ..Options::default()
    };
    let mut schemas: Value = serde_json::from_str(include_str!("../../../../docs/json-schemas.json")).unwrap();
    reject_unknown_fields(&mut schemas);
    let mut tools = Tools { dir, address, schemas, valid: BTreeSet::new() };
    for line in SUCCEEDING.trim().lines() {
        if line == "txn list" {
            begin_transaction(&options).await;
        }
        let printed = tools.check(line);
        if line.starts_with("token create") {
            let hmac = printed[0]["tokens"][0]["hmac"].as_str().unwrap();
            tools.check(&format!("token renew {hmac}"));
            tools.check(&format!("token expire {hmac}"));
        }
    }
    check_mirror(&mut tools).await;
    FAILING.iter().for_each(|(line, code)| tools.check_error(line, code));
    running.stop().await.unwrap();
    let data = tools.dir.path().join("data");
    tools.check(&format!("log verify {}", data.display()));
    let dump_command = |partition: &str, extension: &str| {
        let files = std::fs::read_dir(data.join(partition)).unwrap().map(|file| file.unwrap().path());
        let mut files = files.filter(|file| file.extension().is_some_and(|it| it == extension));
        format!("log dump {}", files.next().unwrap().display())
    };
    let files = [("orders-0", "log"), ("payments-0", "log"), ("payments-0", "txnindex"), ("payments-0", "snapshot")];
    for (partition, extension) in files {
        tools.check(&dump_command(partition, extension));
    }
    let missing: Vec<&String> =
        tools.schemas["commands"].as_object().unwrap().keys().filter(|it| !tools.valid.contains(*it)).collect();
    assert!(missing.is_empty(), "every command should be tested; missing: {missing:?}");
}
