//! The AlterClientQuotas request, and the client identity for the controller mutation quota.

use std::collections::BTreeSet;

use metadata::QuotaEntity;
use quotas::Strictness;

/// An AlterClientQuotas request.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterClientQuotas {
    /// The changes.
    pub alterations: Vec<QuotaAlteration>,
    /// The names of the request's `ip` entities that are neither IP addresses nor resolvable host names.
    pub unknown_hosts: BTreeSet<String>,
    /// Only validate: write no records.
    pub validate_only: bool,
}

/// The changes to the quotas of one entity (`ClientQuotaAlteration`).
#[derive(Clone, Debug, PartialEq)]
pub struct QuotaAlteration {
    /// The entity.
    pub entity: QuotaEntity,
    /// The keys with their new values; `None` removes a quota.
    pub quotas: Vec<(String, Option<f64>)>,
}

/// A client that creates or deletes partitions, and so is subject to the controller mutation quota (KIP-599).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitedClient {
    /// The name of the client's principal.
    pub user: String,
    /// The `client.id`.
    pub client_id: String,
    /// Selects whether a request over the quota is rejected or only throttled.
    pub strictness: Strictness,
}
