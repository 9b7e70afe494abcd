//! Fuzzes the SASL messages of PLAIN, SCRAM and OAUTHBEARER. The first byte selects the mechanism, and the parts of the
//! rest are the messages of a client.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::Timestamp;
use security::bearer_token::{TokenRejection, UnsecuredTokenRules};
use security::scram::{MIN_ITERATIONS, SaltedPassword, ScramCredential, ScramMechanism};
use security::{AuthenticatedUser, Credentials, Evaluation, Mechanism, SaslServer};

const USER: &str = "alice";
const PASSWORD: &str = "secret";
const SALT: Bytes = Bytes::from_static(b"salt");

/// Knows one user.
struct Alice([SaltedPassword; 2]);

impl Credentials for Alice {
    fn password(&self, user: &str) -> Option<String> {
        (user == USER).then(|| PASSWORD.to_owned())
    }

    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let (_, salted) = ScramMechanism::ALL.iter().zip(&self.0).find(|(known, _)| **known == mechanism)?;
        (user == USER).then(|| mechanism.credential(SALT, salted, MIN_ITERATIONS))
    }

    fn delegation_token(&self, mechanism: ScramMechanism, id: &str) -> Option<(ScramCredential, AuthenticatedUser)> {
        Some((self.scram(mechanism, id)?, AuthenticatedUser::new(USER.to_owned())))
    }

    fn bearer_token(&self, token: &str) -> Result<AuthenticatedUser, TokenRejection> {
        let rules = UnsecuredTokenRules::new(&BTreeMap::new()).expect("the default rules should be valid");
        rules.validate(token, Timestamp(1_700_000_000_000))
    }
}

pub fn check(data: &[u8]) -> bool {
    static ALICE: std::sync::LazyLock<Alice> = std::sync::LazyLock::new(|| {
        Alice(ScramMechanism::ALL.map(|mechanism| mechanism.salted_password(PASSWORD, &SALT, MIN_ITERATIONS)))
    });
    let Some((selector, data)) = data.split_first() else { return false };
    let mechanism = Mechanism::ALL[usize::from(*selector) % Mechanism::ALL.len()];
    let Some(mut server) = SaslServer::new(mechanism, "server".to_owned()) else { return false };
    for message in super::parts(data) {
        let user = match server.evaluate(message, &*ALICE) {
            Ok(Evaluation::Challenge(_)) => continue,
            Ok(Evaluation::Complete { user, .. }) => user,
            Err(_) => return false,
        };
        match mechanism {
            // Anybody can make an unsigned token for any user.
            Mechanism::OAuthBearer => assert!(security::bearer_token_in(message).is_some()),
            Mechanism::Plain => assert!(user.name == USER && message.ends_with(b"\0alice\0secret")),
            _ => assert_eq!(user.name, USER),
        }
        return true;
    }
    false
}
