//! Decides which dynamic broker configs a node applies, and which of them control who may log in.
//!
//! The metadata may hold a config of any name. Apache Kafka stores unknown keys, and even stores read-only keys if they
//! have a listener's prefix. But Kafka does not apply all that it stores: on a running listener, the only security
//! settings that it changes are the key store and the trust store.

use model::java_trim;

use crate::effect::why_ignored;
use crate::layers::DYNAMIC_SECURITY;
use crate::synonyms::listener_key;
use crate::{Key, NodeConfig, Scope, Settings, state_keys};

const CLIENT_AUTH: &str = "ssl.client.auth";

/// Prefixes of the security keys that cannot grant anybody access. They configure only the node's own credentials and
/// the encryption.
const ADMIT_NOBODY: [&str; 5] =
    ["ssl.keystore.", "ssl.key.password", "ssl.cipher.suites", "ssl.enabled.protocols", "sasl.login.refresh."];

/// The key for the minimum of free disk space, below which producers are refused. Ottla 0.3 stored this key as a
/// dynamic config, but ignored it. A value left over from then must not suddenly stop producers after an upgrade. So a
/// dynamic value applies only if [`MIN_FREE_CONFIRMED`], which 0.3 did not write, has the same value.
pub const MIN_FREE: &str = "ottla.disk.min.free.bytes";
/// The controller writes this key whenever it writes [`MIN_FREE`].
pub const MIN_FREE_CONFIRMED: &str = "ottla.disk.min.free.bytes.confirmed";

pub(crate) fn is_unconfirmed(layer: &Settings, name: &str) -> bool {
    name == MIN_FREE && layer.get(name).is_some_and(|value| layer.get(MIN_FREE_CONFIRMED) != Some(value))
}

fn key_of(name: &str) -> Option<&'static Key> {
    crate::key(Scope::Broker, name).or_else(|| listener_key(name))
}

fn is_security(key: &Key) -> bool {
    const OTHERS: [&str; 2] = ["principal.builder.class", "connections.max.reauth.ms"];
    key.name.starts_with("ssl.") || key.name.starts_with("sasl.") || OTHERS.contains(&key.name)
}

/// Returns the reason why a node does not apply a dynamic config, or `None` if it applies the config. `file` holds the
/// settings of the node's configuration file. A node applies only the keys that are declared as dynamic in `table/`,
/// with or without a listener's prefix.
pub(crate) fn why_withheld(file: &Settings, name: &str, value: &str) -> Option<&'static str> {
    let Some(key) = key_of(name).filter(|key| !key.is_read_only()) else {
        return Some("it is read only from the node's configuration file");
    };
    if key.name != CLIENT_AUTH {
        return None;
    }
    let strictness = |value| ["none", "requested", "required"].iter().position(|it| *it == java_trim(value));
    let least = file.get(name).or(file.get(CLIENT_AUTH))?;
    (strictness(value) < strictness(least)).then_some("it asks less of clients than the node's configuration file")
}

/// Warns of a dynamic broker config named `ottla.*` that is accepted, but has no effect.
pub fn own_key_warning(name: &str) -> Option<String> {
    let is_state = state_keys::find(name).is_some();
    if !name.starts_with("ottla.") || is_state || crate::key(Scope::Broker, name).is_some() {
        return None;
    }
    if !NodeConfig::is_unknown(name) {
        return Some(format!("{name} has no effect here: set it in each node's file, and restart the node"));
    }
    let nearest = crate::own_keys().min_by_key(|key| strsim::osa_distance(name, key.name))?;
    Some(format!("{name} is unknown, and has no effect; the nearest key is {}", nearest.name))
}

/// Returns true if a change of this dynamic broker config can let somebody log in, or change a principal. Such a change
/// is as powerful as a change of the ACLs.
pub fn decides_logins(name: &str) -> bool {
    let Some(key) = key_of(name) else { return false };
    // Listeners count too, because an Apache Kafka broker opens new listeners without a restart.
    let opens_listener = ["listeners", "listener.security.protocol.map"].contains(&key.name);
    opens_listener || is_security(key) && !ADMIT_NOBODY.iter().any(|prefix| key.name.starts_with(prefix))
}

/// Returns true for the dynamic security configs that Ottla applies to a running listener, and Apache Kafka does not.
pub fn is_dormant_in_kafka(name: &str) -> bool {
    let Some(key) = key_of(name) else { return false };
    let is_applied = !key.is_read_only() && why_ignored(Scope::Broker, name).is_none();
    is_applied && is_security(key) && !DYNAMIC_SECURITY.contains(&key.name)
}

/// A way to log in that has read-only settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// OAUTHBEARER.
    Token,
    /// The principal of a client certificate.
    Certificate,
}

/// Recognizes a read-only setting that affects the logins on one listener. Returns the listener's name in lower case
/// and the kind of login, or `None` if `name` is any other setting.
pub fn read_only_login(name: &str) -> Option<(&str, Login)> {
    let (listener, key) = (name.strip_prefix("listener.name.")?.split_once('.')?.0, listener_key(name)?);
    let login = match key.name {
        "ssl.principal.mapping.rules" => Login::Certificate,
        "sasl.server.callback.handler.class" if name.contains(".oauthbearer.") => Login::Token,
        other if other.starts_with("sasl.oauthbearer.") => Login::Token,
        _ => return None,
    };
    key.is_read_only().then_some((listener, login))
}

impl NodeConfig {
    /// Returns the *disputed* login settings: those that are read-only, but are stored as dynamic configs with a value
    /// that differs from the configuration file. An earlier release of Ottla used the stored value, whereas Apache
    /// Kafka uses the file's value. We cannot tell which value is stricter, so logins that depend on such a setting are
    /// refused.
    pub fn disputed_logins(&self) -> impl Iterator<Item = &str> {
        let differing = self.layers.dynamic().filter(|(name, value)| self.layers.file.get(*name) != Some(value));
        // A stored value that names the handler for unsigned tokens causes no conflict with the file. That handler is
        // the least strict choice, so the file's value is at least as strict, and is safe to use.
        let stricter = differing.filter(|(_, value)| !value.ends_with(".OAuthBearerUnsecuredValidatorCallbackHandler"));
        stricter.map(|(name, _)| name.as_str()).filter(|name| read_only_login(name).is_some())
    }

    /// Returns true if a login on a listener depends on one of [`NodeConfig::disputed_logins`].
    pub fn is_disputed(&self, listener: &str, login: Login) -> bool {
        let mut disputed = self.disputed_logins().filter_map(read_only_login);
        disputed.any(|(name, disputed)| disputed == login && name.eq_ignore_ascii_case(listener))
    }

    /// Returns warnings about two kinds of dynamic configs. The first kind is ignored, although the same key would work
    /// in the configuration file. The second kind takes effect in Ottla, but would not in Apache Kafka.
    pub fn dynamic_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if is_unconfirmed(&self.layers.cluster, MIN_FREE) || is_unconfirmed(&self.layers.broker, MIN_FREE) {
            warnings.push(format!(
                "the dynamic config {MIN_FREE} has no effect, because an earlier release or Apache Kafka has stored it; \
                 if it is meant, set {MIN_FREE_CONFIRMED} to the same value"
            ));
        }
        for (name, value) in self.layers.dynamic() {
            match why_withheld(&self.layers.file, name, value) {
                Some(reason) if !Self::is_unknown(name) => {
                    warnings.push(format!("the dynamic config {name} has no effect: {reason}"));
                }
                None if is_dormant_in_kafka(name) => warnings.push(format!(
                    "the dynamic config {name} overrides the security settings of the file, which it would not in a \
                     running Apache Kafka; if that is not meant, run `ottla config unset --broker {} {name}`",
                    self.node_id
                )),
                _ => {}
            }
        }
        warnings
    }
}
