//! Restrictions that a file states with a wrong key.

use crate::{NodeConfig, parse_properties, preset};

/// `OTHER` is the listener of another node.
const LISTENERS: &str = "listeners=PLAINTEXT://:1,CLIENTS://:2,SASL_SSL://:3,CONTROLLER://:4 \
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SSL,SASL_SSL:SASL_SSL,OTHER:SSL \
    sasl.enabled.mechanisms=PLAIN,OAUTHBEARER";
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const REQUIRED: &str = "listener.name.clients.ssl.client.auth=required";

fn node(lines: &str) -> NodeConfig {
    let mut settings = preset::single_node();
    settings.extend(parse_properties(&format!("{LISTENERS} {lines}").replace(' ', "\n")).unwrap());
    NodeConfig::from_settings(settings).unwrap()
}

#[test]
fn a_restriction_without_effect_is_refused_until_the_named_line_is_written() {
    for (lines, to_write) in [
        ("authorizer.class=x.Y", AUTHORIZER),
        ("authoriser.class.name=x.Y authorizer.class.name=", AUTHORIZER),
        ("AUTHORIZER_CLASS_NAME=x.Y", AUTHORIZER),
        ("kafka.authorizer=x.StandardAuthorizer", AUTHORIZER),
        ("listener.name.clients.authorizer.class.name=x.StandardAuthorizer", AUTHORIZER),
        ("allow.everyone.if.no.acl.found=false", AUTHORIZER),
        ("ssl.client.auht=required", "ssl.client.auth=required"),
        ("KAFKA_SSL_CLIENT_AUTH=required", "ssl.client.auth=required"),
        ("KAFKA_CFG_LISTENER_NAME_CLIENTS_SSL_CLIENT_AUTH=required", REQUIRED),
        ("ssl.client.auth.required=true", "ssl.client.auth=required"),
        ("ssl.client.authentication=REQUIRED ssl.client.auth=requested", "ssl.client.auth=required"),
        ("listener.name.CLIENTS.ssl.client.auth=required ssl.client.auth=none", REQUIRED),
        ("listener.name.clients.ssl.clientauth=required", REQUIRED),
        ("listener.name.clients.plain.ssl.client.auth=required", REQUIRED),
        ("listeners.name.clients.ssl.client.auth=required", REQUIRED),
        ("listener.clients.ssl.client.auth=required", REQUIRED),
        ("clients.ssl.client.auth=required", REQUIRED),
        ("listener.name.client.ssl.client.auth=required listener.name.sasl_ssl.ssl.client.auth=none", REQUIRED),
        ("listener.name.sasl.ssl.ssl.client.auth=required", "listener.name.sasl_ssl.ssl.client.auth=required"),
        ("listener.name.plaintext.ssl.client.auth=required", "listener.name.plaintext.ssl.client.auth=none"),
        ("ssl.enabled.protocol=TLSv1.3", "ssl.enabled.protocols=TLSv1.3"),
        ("listener.name.CLIENTS.ssl.cipher.suites=A", "listener.name.clients.ssl.cipher.suites=A"),
        ("connection.max.reauth.ms=5", "connections.max.reauth.ms=5"),
        ("sasl.oauthbearer.expected.audiences=a", "sasl.oauthbearer.expected.audience=a"),
        (
            "listener.name.SASL_SSL.sasl.enabled.mechanisms=PLAIN",
            "listener.name.sasl_ssl.sasl.enabled.mechanisms=PLAIN",
        ),
        (
            "ssl.client.auth=required ssl.truststore.location=all listener.name.CLIENTS.ssl.truststore.location=few",
            "listener.name.clients.ssl.truststore.location=few",
        ),
    ] {
        let error = node(lines).check_restrictions().expect_err(lines).to_string();
        assert!(error.contains(&format!("write {to_write}")), "{lines}: {error}");
        assert_eq!(node(&format!("{lines} {to_write}")).check_restrictions(), Ok(()), "{lines}");
    }
}

#[test]
fn a_restriction_that_continues_the_line_before_it_is_refused() {
    for line in [AUTHORIZER, REQUIRED] {
        let error = node(&format!("super.users=User:a;\\ {line}")).check_restrictions().expect_err(line).to_string();
        assert!(error.contains("continues the value of super.users: delete the backslash"), "{error}");
        assert_eq!(node(&format!("super.users=User:a; {line}")).check_restrictions(), Ok(()), "{line}");
    }
}

#[test]
fn a_line_that_excludes_nobody_who_is_admitted_stops_no_node() {
    for lines in [
        "authorizer.class=",
        "super.users=User:admin allow.everyone.if.no.acl.found=true",
        "allow.everyone.if.no.acl.found=false authorizer.class.name=",
        "opa.authorizer.url=x confluent.authorizer.access.rule.providers=x",
        "ssl.client.auht=none listener.name.CLIENTS.ssl.client.auth=requested",
        "ssl.client.auth=required listener.name.CLIENTS.ssl.client.auth=required",
        "ssl.client.auht=required listener.name.clients.ssl.client.auth=none",
        "listener.name.other.ssl.client.auth=required listener.name.OTHER.ssl.client.auth=required",
        "confluent.http.server.ssl.client.authentication=REQUIRED kafka.rest.ssl.client.auth=required",
        "ssl.client.auth=required ssl.keystore.filename=a ssl.truststore.filename=b ssl.truststore.credentials=c",
        "ssl.client.auth=required ssl.truststore.location=a ssl.truststore.location2=b",
        "listener.name.CLIENTS.ssl.truststore.location=unused",
        "listener.name.SASL_SSL.sasl.enabled.mechanisms=OAUTHBEARER,PLAIN,GSSAPI",
        "listener.name.removed.sasl.enabled.mechanisms=PLAIN",
        "listener.name.sasl_ssl.plain.connections.max.reauth.ms=5",
        "listener.name.SASL_SSL.sasl.oauthbearer.token.endpoint.url=x",
    ] {
        assert_eq!(node(lines).check_restrictions(), Ok(()), "{lines}");
    }
}

#[test]
fn stored_dynamic_configs_are_not_judged() {
    let stored = [("listener.name.CLIENTS.ssl.client.auth".to_owned(), "required".to_owned())];
    let (node, ignored) = node("").with_dynamic(&Default::default(), &stored.into()).unwrap();
    assert_eq!((node.check_restrictions(), ignored), (Ok(()), Vec::new()));
}
