//! Logins with a company's identity provider: Strimzi's options, ACLs for groups, and the console behind a proxy.

mod denied_groups;
mod keycloak;
mod local_keys;
mod nodes;
mod rollout;
mod strimzi;

use checks::Need;

use super::{Entry, Tier};

pub fn entries() -> Vec<Entry> {
    let real = &[Need::Keycloak, Need::Java, Need::Python, Need::Node, Need::Chromium];
    vec![
        Entry::isolated("company login with local keys", local_keys::run).tier(Tier::Test).needs(&[]),
        Entry::isolated("company login beside Strimzi", strimzi::run).tier(Tier::All).needs(&[Need::Java]),
        Entry::isolated("company login with Keycloak", keycloak::run).tier(Tier::All).needs(real),
    ]
}
