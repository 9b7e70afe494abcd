//! The ACLs and quotas that name a deleted user. A new user of the same name would inherit them.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use model::ErrorCode;
use model::acl::{Acl, AclPermissionType};

use crate::commands::quota::QuotaChanges;
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;
use crate::frame::report::changes::Changes;
use crate::queries::{acl, quota, rights};

/// The leftovers of each user that has any.
#[derive(Default)]
pub struct Leftovers(BTreeMap<String, OfUser>);

#[derive(Default)]
struct OfUser {
    acls: Vec<Acl>,
    /// The changes that remove the quotas of the user, and of the user with a client id.
    quotas: Vec<QuotaChanges>,
}

impl Leftovers {
    /// Finds the ACLs and quotas that name one of the users.
    ///
    /// # Errors
    /// They cannot be listed.
    pub async fn of(cluster: &mut Cluster, users: &BTreeSet<String>) -> Result<Self, ToolError> {
        let mut all = BTreeMap::<String, OfUser>::new();
        if users.is_empty() {
            return Ok(Self(all));
        }
        let acls = match acl::all(cluster).await {
            Err(error) if error.is(ErrorCode::SecurityDisabled) => Vec::new(),
            acls => acls?,
        };
        for acl in acls {
            // `User:*` stands for all users, even if one of them is called `*`.
            if let Some(user) = acl.principal.strip_prefix("User:")
                && user != model::acl::WILDCARD
                && users.contains(user)
            {
                all.entry(user.to_owned()).or_default().acls.push(acl.clone());
            }
        }
        for (entity, values) in quota::all(cluster).await? {
            let user = entity.iter().find(|part| part.kind == "user").and_then(|part| part.name.clone());
            if let Some(user) = user.filter(|user| users.contains(user)) {
                let removals = values.into_keys().map(|key| (key, None)).collect();
                all.entry(user).or_default().quotas.push((entity, removals));
            }
        }
        Ok(Self(all))
    }

    pub fn has_any_of(&self, user: &str) -> bool {
        self.0.contains_key(user)
    }

    pub fn forget(&mut self, user: &str) {
        self.0.remove(user);
    }

    /// Adds a warning for each leftover, and the remedy.
    pub fn warn(&self, cluster: &Cluster, changes: &mut Changes) {
        for (user, left) in &self.0 {
            for name in left.acls.iter().map(acl::describe).chain(left.quotas.iter().map(describe_quotas)) {
                changes.warn(Some(format!("left behind: {name}")));
            }
            let command = command_line(cluster, &format!("user delete --purge {}", shell_word(user)));
            changes.warn(Some(format!("a new user {user} would inherit these; `{command}` deletes them")));
            if left.acls.iter().any(|acl| acl.permission_type == AclPermissionType::Deny) {
                let effect = "that also lifts the denials for clients that log in under this name by other means";
                changes.warn(Some(format!("user {user}: {effect}, such as a certificate")));
            }
        }
    }

    /// Deletes the leftovers, and adds a result for each.
    pub async fn delete(self, cluster: &mut Cluster, is_dry_run: bool, changes: &mut Changes) {
        let mut acls = Vec::new();
        let mut quotas = Vec::new();
        for left in self.0.into_values() {
            acls.extend(left.acls);
            quotas.extend(left.quotas);
        }
        // The quotas come first, because one of the ACLs may be what allows this client to change them.
        if !quotas.is_empty() {
            let results = crate::commands::quota::change_all(cluster, &quotas, is_dry_run).await;
            let results = results.unwrap_or_else(|error| vec![Err(error); quotas.len()]);
            for (quotas, result) in quotas.iter().zip(results) {
                changes.add(describe_quotas(quotas), result);
            }
        }
        if !acls.is_empty() {
            let results = match is_dry_run {
                true => vec![rights::alter_cluster(cluster).await; acls.len()],
                false => crate::commands::acl::delete(cluster, &acls)
                    .await
                    .unwrap_or_else(|error| vec![Err(error); acls.len()]),
            };
            for (acl, result) in acls.iter().zip(results) {
                changes.add(acl::describe(acl), result);
            }
        }
    }
}

fn describe_quotas((entity, _): &QuotaChanges) -> String {
    format!("the quotas of {}", quota::describe(entity))
}
