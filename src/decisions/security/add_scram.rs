//! The argument of `format --add-scram` (`ScramParser`, KIP-900).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use model::java_trim;

use crate::scram::{MAX_ITERATIONS, MIN_ITERATIONS, SaltedPassword, ScramCredential, ScramMechanism};

/// A SCRAM user that is created when the cluster is formatted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewUser {
    /// The user name.
    pub name: String,
    /// The SCRAM mechanism.
    pub mechanism: ScramMechanism,
    /// The credential.
    pub credential: ScramCredential,
}

impl NewUser {
    /// Returns true if the password, or the salted password, is empty.
    pub fn has_empty_password(&self) -> bool {
        let ScramCredential { salt, iterations, .. } = &self.credential;
        let empty = [self.mechanism.salted_password("", salt, *iterations), SaltedPassword(Bytes::new())];
        empty.iter().any(|salted| self.mechanism.credential(salt.clone(), salted, *iterations) == self.credential)
    }
}

/// Parses an argument such as `SCRAM-SHA-256=[name=alice,password=secret]`. The salt defaults to `random_salt`.
///
/// # Errors
/// The argument is invalid. The message says why but, unlike Kafka's message, quotes nothing that may be a password.
pub fn parse(argument: &str, random_salt: Bytes) -> Result<NewUser, String> {
    let argument = java_trim(argument);
    let (mechanism, settings) = argument.split_once('=').ok_or("Failed to find equals sign in SCRAM argument")?;
    let mechanism = ScramMechanism::ALL
        .into_iter()
        .find(|known| known.name() == mechanism)
        .ok_or_else(|| format!("The add-scram mechanism {mechanism} is not supported."))?;
    let settings = settings.strip_prefix('[').ok_or("Expected configuration string to start with [")?;
    let settings = settings.strip_suffix(']').ok_or("Expected configuration string to end with ]")?;
    let mut values = BTreeMap::new();
    for setting in settings.split(',') {
        let (key, value) = setting.split_once('=').ok_or("No equals sign found in a SCRAM component")?;
        let unquoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
        values.insert(key, unquoted.unwrap_or(value));
    }
    let name = values.remove("name").ok_or("You must supply 'name' to add-scram")?.to_owned();
    let decode = |what: &str, text: &str| {
        BASE64.decode(text).map(Bytes::from).map_err(|_| format!("Failed to decode given {what}"))
    };
    let salt = values.remove("salt").map(|salt| decode("salt", salt)).transpose()?;
    let iterations = match values.remove("iterations") {
        Some(text) => text.parse().map_err(|_| format!("Failed to parse iterations count: {text}"))?,
        None => MIN_ITERATIONS,
    };
    let bound = match iterations {
        ..MIN_ITERATIONS => Some((">=", MIN_ITERATIONS)),
        MIN_ITERATIONS..=MAX_ITERATIONS => None,
        _ => Some(("<=", MAX_ITERATIONS)),
    };
    if let Some((relation, bound)) = bound {
        let mechanism = mechanism.name();
        return Err(format!("The 'iterations' value must be {relation} {bound} for add-scram using {mechanism}"));
    }
    let (password, salted) = (values.remove("password"), values.remove("saltedpassword"));
    if !values.is_empty() {
        let unknown: Vec<&str> = values.into_keys().collect();
        return Err(format!("Unknown SCRAM configurations: {}", unknown.join(", ")));
    }
    let (salt, salted_password) = match (password, salted, salt) {
        (Some(password), _, salt) => {
            let salt = salt.unwrap_or(random_salt);
            let salted_password = mechanism.salted_password(password, &salt, iterations);
            (salt, salted_password)
        }
        (None, Some(salted), Some(salt)) => (salt, SaltedPassword(decode("saltedPassword", salted)?)),
        (None, Some(_), None) => return Err("You must supply 'salt' with 'saltedpassword' to add-scram".to_owned()),
        (None, None, _) => {
            return Err("You must supply one of 'password' or 'saltedpassword' to add-scram".to_owned());
        }
    };
    Ok(NewUser { name, mechanism, credential: mechanism.credential(salt, &salted_password, iterations) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_read_from_arguments() {
        let salt = Bytes::from_static(b"random");
        let parse = |argument: &str| parse(argument, salt.clone());
        let alice = parse("SCRAM-SHA-256=[name=alice,password=\"a=b\"]").unwrap();
        assert_eq!((&*alice.name, alice.mechanism), ("alice", ScramMechanism::Sha256));
        let password = ScramMechanism::Sha256.salted_password("a=b", &salt, 4_096);
        assert_eq!(alice.credential, ScramMechanism::Sha256.credential(salt.clone(), &password, 4_096));
        let bob = parse("SCRAM-SHA-512=[name=bob,salt=c2FsdA==,saltedpassword=eA==,iterations=8192]").unwrap();
        let password = SaltedPassword(Bytes::from_static(b"x"));
        assert_eq!(bob.credential, ScramMechanism::Sha512.credential(Bytes::from_static(b"salt"), &password, 8_192));
        for (argument, error) in [
            ("alice", "Failed to find equals sign in SCRAM argument"),
            ("PLAIN=[name=a]", "The add-scram mechanism PLAIN is not supported."),
            ("SCRAM-SHA-256=name=a", "Expected configuration string to start with ["),
            ("SCRAM-SHA-256=[name=a", "Expected configuration string to end with ]"),
            ("SCRAM-SHA-256=[name]", "No equals sign found in a SCRAM component"),
            ("SCRAM-SHA-256=[password=a]", "You must supply 'name' to add-scram"),
            ("SCRAM-SHA-256=[name=a]", "You must supply one of 'password' or 'saltedpassword' to add-scram"),
            ("SCRAM-SHA-256=[name=a,saltedpassword=x]", "You must supply 'salt' with 'saltedpassword' to add-scram"),
            ("SCRAM-SHA-256=[name=a,password=b,salt=?]", "Failed to decode given salt"),
            ("SCRAM-SHA-256=[name=a,password=b,other=c]", "Unknown SCRAM configurations: other"),
            (
                "SCRAM-SHA-256=[name=a,password=b,iterations=4095]",
                "The 'iterations' value must be >= 4096 for add-scram using SCRAM-SHA-256",
            ),
        ] {
            assert_eq!(parse(argument), Err(error.to_owned()), "{argument}");
        }
    }
}
