//! What `ottla user delete` does to the user's connections and delegation tokens.

use std::io;

use client::{ChannelBuilder, Login, RequestSender, ResponseReceiver};
use host::clock::Instant;
use kafka_protocol::messages::{
    ApiVersionsRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable as _, Request};
use security::scram::ScramMechanism;
use security::{Mechanism, SaslClient};

use crate::shell::Shell;

const SCRAM: Mechanism = Mechanism::Scram(ScramMechanism::Sha512);
const PLAIN_JAAS: &str = r#"x.PlainLoginModule required username="bob" password="p" user_bob="p";"#;
const SCRAM_JAAS: &str = r#"x.ScramLoginModule required username="node" password="p";"#;

/// Starts a node that logs in to brokers as the SCRAM user `node`, and to controllers as the PLAIN user `bob`. Returns
/// the ports of its two SASL listeners: the broker's and the controller's.
async fn start() -> (Shell, u16, u16) {
    let controller = crate::test_port::free_port();
    let listeners = format!("PLAINTEXT://127.0.0.1:0,SASL://127.0.0.1:0,CONTROLLER://127.0.0.1:{controller}");
    let shell = Shell::start(&[
        ("listeners", &listeners),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
        ("inter.broker.listener.name", "SASL"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
        ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.sasl.plain.sasl.jaas.config", PLAIN_JAAS),
        ("listener.name.sasl.scram-sha-512.sasl.jaas.config", SCRAM_JAAS),
        ("listener.name.controller.plain.sasl.jaas.config", PLAIN_JAAS),
        ("delegation.token.secret.key", "secret"),
    ])
    .await;
    let broker = shell.running.addresses()[1].port();
    (shell, broker, controller)
}

fn deadline() -> Instant {
    host::clock::monotonic().plus_ms(60_000)
}

fn password(mechanism: Mechanism, user: &str) -> Option<Login> {
    Some(Login::Password { mechanism, user: user.to_owned(), password: "p".to_owned() })
}

struct Client(RequestSender, ResponseReceiver);

impl Client {
    async fn connect(port: u16, login: Option<Login>) -> io::Result<Self> {
        let channel = ChannelBuilder { login, ..ChannelBuilder::default() };
        let (requests, responses) = client::connect("127.0.0.1", port, &channel, -1, deadline()).await?;
        Ok(Self(requests, responses))
    }

    /// Sends a request in version 1, and returns the body of the response.
    async fn call(&mut self, request: &impl Request) -> io::Result<Vec<u8>> {
        self.0.send(&wire::client::encode_request(request, 1, 0, "test").unwrap()).await?;
        Ok(self.1.next().await?[4..].to_vec())
    }

    async fn is_served(&mut self) -> bool {
        self.call(&ApiVersionsRequest::default()).await.is_ok()
    }

    /// Waits for the node to close the connection, without sending anything.
    async fn until_closed(mut self) {
        let next = host::task::timeout_at(deadline(), self.1.next()).await;
        assert!(next.expect("the connection should be closed").is_err());
    }

    async fn send_token(&mut self, token: Vec<u8>) -> SaslAuthenticateResponse {
        let body = self.call(&SaslAuthenticateRequest::default().with_auth_bytes(token.into())).await.unwrap();
        SaslAuthenticateResponse::decode(&mut &body[..], 1).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_the_last_credential_ends_the_connections_and_tokens_of_only_that_scram_user() {
    let (shell, broker, controller) = start().await;
    shell.ok("for user in node bob carol; do ottla user set $user --password p || exit; done");
    shell.write(
        "bob.properties",
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config=x.ScramLoginModule required username=\"bob\" password=\"p\";\n",
    );
    let created = shell.ok(&format!("ottla token create --json -b 127.0.0.1:{broker} --command-config bob.properties"));
    let created: serde_json::Value = serde_json::from_str(&created).unwrap();
    let [id, hmac] = ["id", "hmac"].map(|field| created["tokens"][0][field].as_str().unwrap().to_owned());
    let token = Some(Login::DelegationToken { mechanism: SCRAM, id, hmac });
    let (mut of_bob, mut others) = (Vec::new(), Vec::new());
    for port in [broker, controller] {
        for login in [password(SCRAM, "bob"), token.clone()] {
            of_bob.push(Client::connect(port, login).await.unwrap());
        }
        for login in [password(Mechanism::Plain, "bob"), password(SCRAM, "carol"), password(SCRAM, "node")] {
            others.push(Client::connect(port, login).await.unwrap());
        }
    }

    shell.ok("ottla user set bob --password q");
    shell.ok("ottla user set bob --password q --mechanism SCRAM-SHA-256");
    shell.ok("ottla user delete bob --mechanism SCRAM-SHA-512");
    for client in &mut of_bob {
        assert!(client.is_served().await, "a new password or mechanism should close nothing");
    }

    shell.ok("ottla user delete node && ottla user delete bob");
    for client in of_bob {
        client.until_closed().await;
    }
    let refusal = Client::connect(broker, token).await.err().expect("the token should be gone");
    assert_eq!(refusal.kind(), io::ErrorKind::PermissionDenied);
    for (index, client) in others.iter_mut().enumerate() {
        assert!(client.is_served().await, "{index}");
    }
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_fails_if_its_user_is_deleted_between_its_steps() {
    let (shell, broker, _) = start().await;
    shell.ok("ottla user set carol --password p");
    let mut client = Client::connect(broker, None).await.unwrap();
    client.call(&SaslHandshakeRequest::default().with_mechanism(SCRAM.name().into())).await.unwrap();
    let mut scram = SaslClient::new(SCRAM, "carol".into(), "p".into(), "nonce".into());
    let challenge = client.send_token(scram.first_token()).await;
    shell.ok("ottla user delete carol");
    let response = client.send_token(scram.respond(&challenge.auth_bytes).unwrap().unwrap()).await;
    assert!(response.error_message.unwrap().contains("deleted during the login"));
    shell.running.stop().await.unwrap();
}
