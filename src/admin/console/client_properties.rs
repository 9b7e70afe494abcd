//! The file `client.properties` for the commands that the console suggests. The commands read their login from this
//! file, which keeps the password out of the shell's history.

use maud::{Html, html};
use tools::queries::Dialer;

use crate::visit::Visit;

const FILE: &str = "client.properties";

/// Returns the options with which a command connects as `dialer` does.
pub fn options(dialer: &Dialer) -> Vec<String> {
    let needs_file = dialer.channel.login.is_some() || dialer.channel.tls.is_some();
    if needs_file { vec!["--command-config".to_owned(), FILE.to_owned()] } else { Vec::new() }
}

/// Renders the file for the current user, without the password. Renders nothing if commands need no such file.
pub fn details(visit: &Visit<'_>) -> Html {
    let has_tls = visit.cluster.dialer().channel.tls.is_some();
    let protocol = match (visit.mechanism(), has_tls) {
        (None, false) => return html! {},
        (None, true) => "SSL",
        (Some(_), false) => "SASL_PLAINTEXT",
        (Some(_), true) => "SASL_SSL",
    };
    let mut text = format!("security.protocol={protocol}\n");
    if visit.mechanism() == Some("OAUTHBEARER") {
        let package = "org.apache.kafka.common.security.oauthbearer";
        text += &format!(
            "sasl.mechanism=OAUTHBEARER\nsasl.jaas.config={package}.OAuthBearerLoginModule required;\n\
             sasl.login.callback.handler.class={package}.OAuthBearerLoginCallbackHandler\n\
             sasl.oauthbearer.token.endpoint.url=file:/PATH/OF/YOUR_ACCESS_TOKEN\n"
        );
    } else if let Some(mechanism) = visit.mechanism() {
        let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
        text += &format!(
            "sasl.mechanism={mechanism}\nsasl.jaas.config=org.apache.kafka.common.security.{module} required \\\n  \
             username=\"{}\" password=\"YOUR_PASSWORD\";\n",
            escaped(visit.user())
        );
    }
    if has_tls {
        text += "# With a private certificate authority:\n#ssl.truststore.type=PEM\n#ssl.truststore.location=ca.pem\n";
    }
    html! { details.properties { summary { "What to put in " (FILE) } pre { (text) } } }
}

/// Escapes text twice: first as a JAAS string, and then as a value in a properties file.
fn escaped(text: &str) -> String {
    config::escape_property(&text.replace('\\', r"\\").replace('"', r#"\""#))
}
