//! SASL over a socket: logins that are accepted and rejected, and users that are created at runtime.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use broker::Running;
use bytes::Bytes;
use client::{ChannelBuilder, Connection, Login};
use config::{NodeConfig, preset};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Request, StrBytes};
use model::acl::{AclOperation, AclPermissionType, CLUSTER, ResourceType};
use security::Mechanism;
use security::scram::ScramMechanism;

const JAAS: &str = "x.PlainLoginModule required username=\"admin\" password=\"a\" user_admin=\"a\" user_bob=\"b\";";
const SCRAM: Mechanism = Mechanism::Scram(ScramMechanism::Sha512);

/// Starts a single node whose clients must authenticate.
async fn node(dir: &tempfile::TempDir, more: &[(&str, &str)]) -> Running {
    let mut settings = preset::single_node();
    let data = dir.path().display().to_string();
    let own = [
        ("listeners", "CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "CLIENTS"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
        ("listener.name.clients.plain.sasl.jaas.config", JAAS),
        ("connection.failed.authentication.delay.ms", "10"),
        ("log.dirs", &data),
    ];
    settings.extend(own.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap()
}

async fn connect(address: SocketAddr, login: Option<(Mechanism, &str, &str)>) -> io::Result<Connection> {
    let login = login.map(|(mechanism, user, password)| Login::Password {
        mechanism,
        user: user.into(),
        password: password.into(),
    });
    let deadline = host::clock::monotonic().plus_ms(30_000);
    let channel = ChannelBuilder { login, ..ChannelBuilder::default() };
    Connection::connect("127.0.0.1", address.port(), &channel, -1, "test".into(), deadline).await
}

async fn brokers(connection: &mut Connection) -> io::Result<usize> {
    let deadline = host::clock::monotonic().plus_ms(30_000);
    loop {
        // A new broker may serve before its own metadata shows it as unfenced.
        let count = connection.call(&MetadataRequest::default(), deadline).await?.brokers.len();
        if count > 0 || host::clock::monotonic() >= deadline {
            return Ok(count);
        }
    }
}

/// Sends a request frame, and returns the response frame without its length prefix.
async fn exchange(requests: &client::RequestSender, responses: &mut client::ResponseReceiver, frame: &[u8]) -> Bytes {
    requests.send(frame).await.unwrap();
    responses.next().await.unwrap()
}

fn frame<R: Request>(version: i16, request: &R) -> Bytes {
    wire::client::encode_request(request, version, 0, "test").unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_users_with_the_right_password_can_log_in() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir, &[]).await;
    let address = node.addresses()[0];
    let mut admin = connect(address, Some((Mechanism::Plain, "admin", "a"))).await.unwrap();
    assert_eq!(brokers(&mut admin).await.unwrap(), 1);

    let (salt, iterations) = (Bytes::from_static(b"salt"), 8_192);
    let password = ScramMechanism::Sha512.salted_password("c", &salt, iterations);
    let carol = ScramCredentialUpsertion::default()
        .with_name(StrBytes::from_static_str("carol"))
        .with_mechanism(ScramMechanism::Sha512 as i8)
        .with_iterations(iterations)
        .with_salt(salt)
        .with_salted_password(password.0);
    let request = frame(0, &AlterUserScramCredentialsRequest::default().with_upsertions(vec![carol]));
    let login = Some(Login::Password { mechanism: Mechanism::Plain, user: "bob".into(), password: "b".into() });
    let channel = ChannelBuilder { login, ..ChannelBuilder::default() };
    let deadline = host::clock::monotonic().plus_ms(30_000);
    let (requests, mut responses) = client::connect("127.0.0.1", address.port(), &channel, -1, deadline).await.unwrap();
    let mut response = exchange(&requests, &mut responses, &request).await.slice(5..);
    let response = AlterUserScramCredentialsResponse::decode(&mut response, 0).unwrap();
    assert_eq!(response.results[0].error_code, 0);
    let mut carol = connect(address, Some((SCRAM, "carol", "c"))).await.unwrap();
    assert_eq!(brokers(&mut carol).await.unwrap(), 1);

    for (mechanism, user, password) in [
        (Mechanism::Plain, "admin", "b"),
        (Mechanism::Plain, "carol", "c"),
        (SCRAM, "carol", "b"),
        (SCRAM, "admin", "a"),
        (Mechanism::Scram(ScramMechanism::Sha256), "carol", "c"),
    ] {
        let error = connect(address, Some((mechanism, user, password))).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied, "{user}: {error}");
    }
    let mut anonymous = connect(address, None).await.unwrap();
    assert!(brokers(&mut anonymous).await.is_err(), "a request without a login should close the connection");
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sasl_tokens_have_no_headers_after_a_v0_handshake() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir, &[]).await;
    let deadline = host::clock::monotonic().plus_ms(30_000);
    let port = node.addresses()[0].port();
    let (requests, mut responses) =
        client::connect("127.0.0.1", port, &ChannelBuilder::default(), -1, deadline).await.unwrap();
    let handshake = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str("PLAIN"));
    let response = exchange(&requests, &mut responses, &frame(0, &handshake)).await;
    assert_eq!(response[4..6], [0, 0]);
    assert_eq!(exchange(&requests, &mut responses, b"\0\0\0\x06\0bob\0b").await, "");
    let again = exchange(&requests, &mut responses, &frame(1, &handshake)).await;
    assert_eq!(again[4..6], [0, 34], "a second handshake should fail with ILLEGAL_SASL_STATE");
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_versions_after_the_handshake_gets_illegal_sasl_state() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir, &[]).await;
    let deadline = host::clock::monotonic().plus_ms(30_000);
    let connection =
        client::connect("127.0.0.1", node.addresses()[0].port(), &ChannelBuilder::default(), -1, deadline).await;
    let (requests, mut responses) = connection.unwrap();
    exchange(&requests, &mut responses, &frame(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into())))
        .await;
    let mut response = exchange(&requests, &mut responses, &frame(0, &ApiVersionsRequest::default())).await.slice(4..);
    let error = ApiVersionsResponse::decode(&mut response, 0).unwrap().error_code;
    assert_eq!(error, model::ErrorCode::IllegalSaslState.code());
    assert!(responses.next().await.is_err(), "the connection should be closed");
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_expires_unless_the_client_reauthenticates() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir, &[("connections.max.reauth.ms", "1500")]).await;
    let login = Some((Mechanism::Plain, "bob", "b"));
    let mut auto_reauth = connect(node.addresses()[0], login).await.unwrap();
    assert_eq!(brokers(&mut auto_reauth).await.unwrap(), 1);
    let (deadline, port) = (host::clock::monotonic().plus_ms(30_000), node.addresses()[0].port());
    let (requests, mut responses) =
        client::connect("127.0.0.1", port, &ChannelBuilder::default(), -1, deadline).await.unwrap();
    let handshake = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str("PLAIN"));
    let authenticate =
        |token: &'static [u8]| frame(2, &SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(token)));
    let (expiring, mut expiring_responses) =
        client::connect("127.0.0.1", port, &ChannelBuilder::default(), -1, deadline).await.unwrap();
    exchange(&expiring, &mut expiring_responses, &frame(1, &handshake)).await;
    exchange(&expiring, &mut expiring_responses, &authenticate(b"\0bob\0b")).await;
    // Re-authentications must be at least one second apart, so pause between them. The first one may follow the
    // initial login at once.
    for pause_ms in [0, 1_100, 1_100] {
        exchange(&requests, &mut responses, &frame(1, &handshake)).await;
        let response = exchange(&requests, &mut responses, &authenticate(b"\0bob\0b")).await;
        let response = SaslAuthenticateResponse::decode(&mut response.slice(5..), 2).unwrap();
        assert_eq!((response.error_code, response.session_lifetime_ms), (0, 1_500));
        host::task::sleep(Duration::from_millis(pause_ms)).await;
    }
    exchange(&requests, &mut responses, &frame(1, &handshake)).await;
    let response = exchange(&requests, &mut responses, &authenticate(b"\0admin\0a")).await;
    let response = SaslAuthenticateResponse::decode(&mut response.slice(5..), 2).unwrap();
    assert_eq!(response.error_code, 58, "re-authenticating as another principal should fail");
    assert_eq!(brokers(&mut auto_reauth).await.unwrap(), 1, "`Connection` should re-authenticate automatically");
    expiring.send(&frame(0, &MetadataRequest::default())).await.unwrap();
    assert!(expiring_responses.next().await.is_err(), "a connection that did not re-authenticate should be closed");
    node.stop().await.unwrap();
}

/// Sets dynamic configs of one of the node's listeners, and returns the error code.
async fn alter_listener(admin: &mut Connection, listener: &str, configs: &[(&str, &str)]) -> i16 {
    let configs = configs.iter().map(|(key, value)| {
        AlterableConfig::default()
            .with_name(StrBytes::from_string(format!("listener.name.{listener}.{key}")))
            .with_value(Some(StrBytes::from_string((*value).to_owned())))
    });
    let broker = AlterConfigsResource::default().with_resource_type(4).with_resource_name("1".into());
    let resources = vec![broker.with_configs(configs.collect())];
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources);
    admin.call(&request, host::clock::monotonic().plus_ms(30_000)).await.unwrap().responses[0].error_code
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unusable_dynamic_key_store_or_trust_store_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let store = |name: &str| format!("{}/../../io/tls/testdata/{name}", env!("CARGO_MANIFEST_DIR"));
    let (original, other_subject) = (store("broker.pem"), store("version1.pem"));
    let copy = dir.path().join("copy.pem").display().to_string();
    std::fs::copy(&original, &copy).unwrap();
    let settings = [
        ("listeners", "CLIENTS://127.0.0.1:0,TLS://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,TLS:SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", copy.as_str()),
        ("ssl.key.password", "pemkey"),
    ];
    let data = tempfile::tempdir().unwrap();
    let node = node(&data, &settings).await;
    let mut admin = connect(node.addresses()[0], Some((Mechanism::Plain, "admin", "a"))).await.unwrap();
    // Delete the key store file, to check that the broker compares new certificates with the certificate in memory, not
    // with the file.
    std::fs::remove_file(&copy).unwrap();
    let (valid_store, invalid_request) =
        (("ssl.keystore.location", original.as_str()), model::ErrorCode::InvalidRequest.code());
    for configs in [
        vec![("ssl.keystore.location", "/missing")],
        vec![("ssl.keystore.location", other_subject.as_str())],
        vec![valid_store, ("ssl.key.password", "wrong")],
        vec![valid_store, ("ssl.truststore.location", "/missing")],
    ] {
        assert_eq!(alter_listener(&mut admin, "tls", &configs).await, invalid_request, "{configs:?}");
    }
    // The missing file does not prevent unrelated changes.
    assert_eq!(alter_listener(&mut admin, "tls", &[("max.connections", "10")]).await, 0);
    assert_eq!(alter_listener(&mut admin, "tls", &[valid_store]).await, 0);
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_dynamic_jaas_config_is_rejected_and_logins_still_work() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir, &[]).await;
    let (address, login) = (node.addresses()[0], Some((Mechanism::Plain, "admin", "a")));
    let mut admin = connect(address, login).await.unwrap();
    let code = alter_listener(&mut admin, "clients", &[("plain.sasl.jaas.config", "malformed")]).await;
    assert_eq!(code, model::ErrorCode::InvalidRequest.code());
    assert!(connect(address, login).await.is_ok());
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changing_who_may_log_in_needs_the_right_to_alter_acls() {
    let (dir, port) = (tempfile::tempdir().unwrap(), crate::test_port::free_port());
    let listeners = format!("CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}");
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let node = node(&dir, &[authorizer, ("super.users", "User:admin"), ("listeners", &listeners)]).await;
    let (address, deadline) = (node.addresses()[0], host::clock::monotonic().plus_ms(120_000));
    let log_in = |user, password| connect(address, Some((Mechanism::Plain, user, password)));
    let mut admin = log_in("admin", "a").await.unwrap();
    let acl = create_acls_request::AclCreation::default()
        .with_resource_type(ResourceType::Cluster as i8)
        .with_resource_name(CLUSTER.into())
        .with_principal("User:*".into())
        .with_host("*".into())
        .with_operation(AclOperation::AlterConfigs as i8)
        .with_permission_type(AclPermissionType::Allow as i8);
    admin.call(&CreateAclsRequest::default().with_creations(vec![acl]), deadline).await.unwrap();
    let with_carol = JAAS.replace(';', " user_carol=\"c\";");
    let stored = ("plain.sasl.jaas.config", with_carol.as_str());
    assert_eq!(alter_listener(&mut admin, "clients", &[stored]).await, 0);

    let denied = model::ErrorCode::ClusterAuthorizationFailed.code();
    let at_controller = connect(([127, 0, 0, 1], port).into(), None).await.unwrap();
    for mut tuner in [log_in("bob", "b").await.unwrap(), at_controller] {
        for (config, expected) in [
            (("plain.sasl.jaas.config", JAAS), denied),
            (("sasl.enabled.mechanisms", "PLAIN"), denied),
            (("ssl.truststore.location", "/own"), denied),
            (("ssl.keystore.location", "/renewed"), 0),
            (("max.connections", "100"), 0),
            (stored, 0),
        ] {
            assert_eq!(alter_listener(&mut tuner, "clients", &[config]).await, expected, "{config:?}");
        }
        // AlterConfigs deletes the configs that it does not name.
        let broker =
            alter_configs_request::AlterConfigsResource::default().with_resource_type(4).with_resource_name("1".into());
        let response = tuner.call(&AlterConfigsRequest::default().with_resources(vec![broker]), deadline).await;
        assert_eq!(response.unwrap().responses[0].error_code, denied);
    }
    log_in("carol", "c").await.unwrap();
    node.stop().await.unwrap();
}
