//! The RFC 4752 exchange: both sides send tokens until the security context is established, then the server offers
//! security layers and the client chooses one. Kafka offers only "no security layer", and leaves encryption to TLS.

use host::task::blocking;
use security::KerberosLogin;

use crate::KerberosError;
use crate::context::Context;

/// The message that offers or chooses "no security layer". The first byte is a bit mask of layers. The other three
/// bytes are the maximum size of a wrapped message, which is 0 if there is no layer.
const NO_LAYER: [u8; 4] = [1, 0, 0, 0];

/// The server's side of one authentication (`GssKrb5Server`).
pub struct SaslServer {
    login: KerberosLogin,
    step: ServerStep,
}

enum ServerStep {
    /// Waits for the first token.
    Start,
    /// Waits for the next context token, or for the client's empty response to the server's final token.
    Context(Context),
    /// Waits for the client's choice of security layer.
    Layer(Context),
    End,
}

/// The result of evaluating a client's token.
#[derive(Debug, PartialEq, Eq)]
pub enum Evaluation {
    /// The client must respond to this token.
    Challenge(Vec<u8>),
    /// The client is authenticated as this principal.
    Complete {
        /// The principal's name, such as `alice@EXAMPLE.COM`.
        principal: String,
        /// The default realm, needed to apply `sasl.kerberos.principal.to.local.rules`.
        default_realm: String,
    },
}

impl SaslServer {
    /// Starts an authentication.
    pub fn new(login: KerberosLogin) -> Self {
        Self { login, step: ServerStep::Start }
    }

    /// Evaluates the next token of the client.
    ///
    /// # Errors
    /// Authentication failed, which ends the exchange.
    pub async fn evaluate(&mut self, token: &[u8]) -> Result<Evaluation, KerberosError> {
        let step = std::mem::replace(&mut self.step, ServerStep::End);
        let (login, token) = (self.login.clone(), token.to_vec());
        let evaluated = blocking(move || step.evaluate(&login, &token)).await;
        let (step, evaluation) = evaluated.map_err(|error| KerberosError(error.to_string()))??;
        self.step = step;
        Ok(evaluation)
    }
}

impl ServerStep {
    fn evaluate(self, login: &KerberosLogin, token: &[u8]) -> Result<(Self, Evaluation), KerberosError> {
        let mut context = match self {
            Self::Start => Context::accept(login)?,
            Self::Context(context) => context,
            Self::Layer(mut context) => {
                // Check only the chosen layer. The client may append an authorization id to its choice. As in Kafka,
                // that id is ignored: the principal comes from the ticket.
                if !has_no_layer(&context.unwrap(token)?) {
                    return Err(KerberosError("the client chose an unsupported SASL security layer".to_owned()));
                }
                let (principal, default_realm) = (context.client()?, crate::default_realm());
                return Ok((Self::End, Evaluation::Complete { principal, default_realm }));
            }
            Self::End => return Err(KerberosError("received a token after the GSSAPI exchange ended".to_owned())),
        };
        if !context.is_complete()
            && let Some(token) = context.step(token)?
        {
            return Ok((Self::Context(context), Evaluation::Challenge(token)));
        }
        let offer = context.wrap(&NO_LAYER)?;
        Ok((Self::Layer(context), Evaluation::Challenge(offer)))
    }
}

/// The client's side of one authentication (`GssKrb5Client`).
pub struct SaslClient(ClientStep);

enum ClientStep {
    Context(Context),
    /// The security layer has been chosen; there is nothing more to send.
    End,
}

impl SaslClient {
    /// Starts authenticating to the node whose host name is `host`, and returns the first token.
    ///
    /// # Errors
    /// The keytab does not contain the principal, or the KDC does not issue a ticket.
    pub async fn new(login: &KerberosLogin, host: &str) -> Result<(Self, Vec<u8>), KerberosError> {
        let (login, host) = (login.clone(), host.to_owned());
        let started = blocking(move || {
            let mut context = Context::initiate(&login, &host)?;
            let token = context.step(&[])?.unwrap_or_default();
            Ok((Self(ClientStep::Context(context)), token))
        });
        started.await.map_err(|error| KerberosError(error.to_string()))?
    }

    /// Returns the response to a token from the server, or `None` if the authentication is complete.
    ///
    /// # Errors
    /// The server's token is invalid.
    pub async fn respond(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, KerberosError> {
        let ClientStep::Context(mut context) = std::mem::replace(&mut self.0, ClientStep::End) else {
            return Ok(None);
        };
        let token = token.to_vec();
        let responded = blocking(move || {
            if !context.is_complete() {
                let token = context.step(&token)?.unwrap_or_default();
                return Ok((ClientStep::Context(context), Some(token)));
            }
            match has_no_layer(&context.unwrap(&token)?) {
                true => Ok((ClientStep::End, Some(context.wrap(&NO_LAYER)?))),
                false => Err(KerberosError("the server requires an unsupported SASL security layer".to_owned())),
            }
        });
        let (step, response) = responded.await.map_err(|error| KerberosError(error.to_string()))??;
        self.0 = step;
        Ok(response)
    }
}

/// Returns true if the "no security layer" bit is set in the server's offer or the client's choice.
fn has_no_layer(layers: &[u8]) -> bool {
    layers.first_chunk::<4>().is_some_and(|[layers, ..]| layers & NO_LAYER[0] != 0)
}
