//! Closes the connections of a SCRAM user that is deleted, and of a delegation token that is removed. Kafka checks a
//! credential only at the login, so there such a client goes on for as long as it stays connected.
//!
//! A user exists while it has a credential for any mechanism, so a new password or mechanism closes nothing. The
//! decision depends only on the current metadata. It does not matter who has written that, or whether it has come in a
//! snapshot. Logins with other mechanisms are not listed here, even if they have the name of a SCRAM user.
//!
//! No login escapes by overlapping with the deletion. A login is listed first and checked against the metadata second,
//! while new metadata is published first and checked against the list second. So one of the two checks finds it.

use std::collections::BTreeMap;
use std::sync::Arc;

use channels::ScramIdentity;
use config::NodeConfig;
use metadata::Image;
use net::Closer;
use parking_lot::Mutex;
use security::scram::ScramMechanism;
use tracing::info;

/// The open connections that have logged in with SCRAM.
pub struct ScramLogins {
    /// The nodes' own logins. Their connections stay open, so that deleting the wrong user does not stop replication,
    /// or cut the nodes off from the controller that could add the user again.
    spared: Vec<ScramIdentity>,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    by_number: BTreeMap<u64, (ScramIdentity, Closer)>,
    next_number: u64,
}

/// An entry in [`ScramLogins`], which is removed when this is dropped.
pub(crate) struct ListedLogin {
    logins: Arc<ScramLogins>,
    number: u64,
}

impl ScramLogins {
    /// Reads from the configuration who the nodes log in as.
    pub fn new(config: &NodeConfig) -> Arc<Self> {
        Arc::new(Self { spared: channels::own_scram_identities(config), open: Mutex::default() })
    }

    pub(crate) fn add(self: &Arc<Self>, identity: ScramIdentity, closer: Closer) -> ListedLogin {
        let mut open = self.open.lock();
        let number = open.next_number;
        open.next_number += 1;
        open.by_number.insert(number, (identity, closer));
        ListedLogin { logins: self.clone(), number }
    }

    /// Closes the connections whose user or token is not in `image`. Call it once new logins are checked against
    /// `image`.
    pub fn close_revoked(&self, image: &Image) {
        let mut open = self.open.lock();
        let mut revoked = Vec::new();
        open.by_number.retain(|_, (identity, closer)| {
            let is_revoked = !exists(identity, image) && !self.spared.contains(identity);
            if is_revoked {
                revoked.push(closer.clone());
            }
            !is_revoked
        });
        drop(open);
        if !revoked.is_empty() {
            info!(connections = revoked.len(), "closing the connections of deleted users and delegation tokens");
        }
        for closer in revoked {
            closer.close("its user or delegation token is deleted");
        }
    }
}

impl Drop for ListedLogin {
    fn drop(&mut self) {
        self.logins.open.lock().by_number.remove(&self.number);
    }
}

pub(crate) fn exists(identity: &ScramIdentity, image: &Image) -> bool {
    match identity {
        ScramIdentity::User(name) => {
            ScramMechanism::ALL.into_iter().any(|mechanism| image.scram.contains_key(&(mechanism as i8, name.clone())))
        }
        ScramIdentity::Token(id) => image.delegation_tokens.contains_key(id),
    }
}
