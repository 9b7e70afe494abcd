//! Addresses and client settings are read as Kafka's tools read them.

use super::shell::Shell;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SASL: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN";

#[tokio::test(flavor = "multi_thread")]
async fn a_command_goes_to_the_cluster_that_its_settings_name() {
    let (usual, other) = (Shell::start(&[]).await, Shell::start(&[]).await);
    other.ok("ottla topic create there");
    other.until("ottla topic list", |it| it.contains("there"));
    let address = other.address();
    usual.write(".config/ottla/other.properties", &format!("bootstrap.servers={address}"));
    for line in [
        "ottla topic list --command-config .config/ottla/other.properties".to_owned(),
        "ottla --profile other topic list".to_owned(),
        "OTTLA_PROFILE=other ottla topic list".to_owned(),
        format!("ottla topic list -X bootstrap.servers={address}"),
        format!("ottla -b ' PLAINTEXT://{address} , {address}' topic list"),
        format!("ottla kafka-script -- kafka-topics --list --bootstrap-server PLAINTEXT://{address}"),
    ] {
        assert!(usual.ok(&line).contains("there"), "{line}");
    }
    assert!(!usual.ok("ottla topic list").contains("there"));
    let login = format!("-X 'sasl.jaas.config={PLAIN} username=a password=b;'");
    usual.write("sasl", SASL);
    usual.fails(&format!("ottla topic list --command-config sasl {login}"), "does not use SASL");
    usual.running.stop().await.unwrap();
    other.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_logins_of_kafkas_clients_work() {
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    let shell = Shell::start(&[
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &format!("{PLAIN} username=a password=b user_a=b;")),
        ("listener.name.plaintext.scram-sha-256.sasl.jaas.config", &format!("{scram};")),
        ("delegation.token.secret.key", "secret"),
    ])
    .await;
    shell.fails("ottla topic list", "requires a login: set security.protocol=SASL_PLAINTEXT");
    let login = |password: &str| format!("{PLAIN} username=\"a\" password=\"{password}\";");
    shell.write("blanks", &format!("\u{feff}{SASL}\nsasl.jaas.config={}\n", login("b")).replace('\n', " \r"));
    shell.ok("ottla topic list --command-config blanks");
    let provider =
        "config.providers=e\nconfig.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    shell.write("provider", &format!("{SASL}\n{provider}\nsasl.jaas.config={}", login("${e:PASSWORD}")));
    shell.ok("PASSWORD=b ottla topic list --command-config provider");
    shell.write("section", SASL);
    shell.write("jaas", &format!("KafkaServer {{ {} }};\nKafkaClient {{ {} }};", login("x"), login("${password}")));
    shell.ok(
        "KAFKA_OPTS='-Djava.security.auth.login.config=jaas -Dpassword=b' ottla topic list --command-config section",
    );
    shell.fails("ottla topic list --command-config section", "section: sasl.jaas.config is not set");

    let created = shell.ok("ottla token create --command-config blanks --max-life-time-period 1h --json");
    let created: serde_json::Value = serde_json::from_str(&created).unwrap();
    let (id, hmac) = (&created["tokens"][0]["id"], &created["tokens"][0]["hmac"]);
    let jaas = format!("{scram} username={id} password={hmac} tokenauth=\"true\";");
    shell.write("token", &format!("{SASL}\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config={jaas}"));
    shell.until("ottla topic list --command-config token", |_| true);
    assert!(shell.ok(&format!("ottla token expire {hmac} --command-config blanks --dry-run")).contains("would be"));
    shell.ok("ottla topic list --command-config token");
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn consume_obeys_the_isolation_level_of_the_file_unless_an_option_names_another() {
    let shell = super::shell::Shell::start(&[]).await;
    shell.ok("echo committed | ottla produce payments");
    let options = tools::queries::Options { bootstrap_server: vec![shell.address()], ..Default::default() };
    super::json::begin_transaction(&options).await;
    shell.write("app", "isolation.level=read_committed\nfetch.min.bytes=1");
    let last = "ottla consume payments --from -1 --max-messages 1 --command-config app";
    assert_eq!(shell.ok(last), "committed\n");
    assert_eq!(shell.ok(&format!("{last} --isolation-level read_uncommitted")), "open\n");
    shell.write("app", "isolation.level=committed");
    shell.fails(last, "app: isolation.level=committed is not supported");
    shell.ok("ottla topic list --command-config app");
    shell.running.stop().await.unwrap();
}
