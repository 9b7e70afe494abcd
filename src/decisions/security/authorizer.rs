//! Authorization by the ACLs in the metadata (`StandardAuthorizer`, `StandardAuthorizerData`).

use std::collections::BTreeSet;
use std::fmt;

use metadata::Acls;
use model::acl::{Acl, AclOperation, AclPermissionType, PatternType, ResourceType, WILDCARD};
use model::{KafkaPrincipal, Subnet, UserGroups, java_trim};

/// The configuration of the authorizer. The ACLs are passed to each call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorizer {
    super_users: BTreeSet<String>,
    allow_everyone_if_no_acl_found: bool,
}

/// A client that is to be authorized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// Its principal, as `Type:Name`.
    principal: String,
    /// Its address, in the format that ACLs use.
    host: String,
    groups: Option<UserGroups>,
}

/// The reason for a decision, as recorded in the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The principal is a super user.
    SuperUser,
    /// This ACL allows or denies the operation.
    Acl(Box<Acl>),
    /// No ACL matches. The operation is allowed only if the resource has no ACLs at all and
    /// `allow.everyone.if.no.acl.found` is true.
    Default {
        /// True if the operation is allowed.
        is_allowed: bool,
    },
}

impl Rule {
    /// Returns true if the operation is allowed.
    pub fn is_allowed(&self) -> bool {
        match self {
            Self::SuperUser => true,
            Self::Acl(acl) => acl.permission_type == AclPermissionType::Allow,
            Self::Default { is_allowed } => *is_allowed,
        }
    }

    /// Returns the audit log line for a decision made by this rule, in Apache Kafka's format. `request` is the name of
    /// the API.
    pub fn audit(
        &self,
        client: &Client,
        operation: AclOperation,
        (resource_type, name): (ResourceType, &str),
        request: &str,
    ) -> String {
        let decision = if self.is_allowed() { "Allowed" } else { "Denied" };
        format!(
            "Principal = {} is {decision} operation = {} from host = {} on resource = {}:LITERAL:{name} for request = \
             {request} with resourceRefCount = 1 based on rule {self}",
            client.principal,
            operation.name(),
            client.host,
            resource_type.audit_name(),
        )
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SuperUser => f.write_str("SuperUser"),
            Self::Acl(acl) => write!(f, "MatchingAcl(acl={acl})"),
            Self::Default { is_allowed: true } => f.write_str("DefaultAllow"),
            Self::Default { is_allowed: false } => f.write_str("DefaultDeny"),
        }
    }
}

impl Client {
    /// Creates a client. `host` is its IP address, formatted as Java's `InetAddress.getHostAddress` does.
    pub fn new(principal: &KafkaPrincipal, host: String) -> Self {
        Self { principal: principal.to_string(), host, groups: None }
    }

    /// Lets the ACLs of these groups apply to the client too.
    #[must_use]
    pub fn in_groups(self, groups: &UserGroups) -> Self {
        Self { groups: (!groups.is_empty()).then(|| groups.clone()), ..self }
    }

    /// Returns the principal, as `Type:Name`.
    pub fn principal(&self) -> &str {
        &self.principal
    }

    /// Returns the address.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the ACLs that apply to this client, in no particular order. It does not look at those of other users.
    fn acls<'a>(&'a self, acls: &'a Acls) -> impl Iterator<Item = &'a Acl> {
        let of_user = acls.of_principal(&self.principal).chain(acls.of_principal(WILDCARD_PRINCIPAL));
        // A DENY ACL may apply through a group that the client's token does not name, so consider all groups.
        let of_groups = self.groups.iter().flat_map(|_| acls.of_principal_type(GROUP_PREFIX));
        of_user.chain(of_groups).filter(|acl| self.matches(acl))
    }

    fn matches(&self, acl: &Acl) -> bool {
        let principal_matches = acl.principal == self.principal
            || acl.principal == WILDCARD_PRINCIPAL
            || self.groups.as_ref().is_some_and(|groups| applies_to_groups(acl, groups));
        principal_matches && (acl.host == WILDCARD || acl.host == self.host || self.is_in(&acl.host))
    }

    /// Returns true if `host` is a subnet that contains the client's address (KIP-1276).
    fn is_in(&self, host: &str) -> bool {
        let subnet = Some(host).filter(|host| host.contains('/')).and_then(|host| host.parse::<Subnet>().ok());
        subnet.is_some_and(|subnet| self.host.parse().is_ok_and(|address| subnet.contains(address)))
    }
}

/// Returns true if the ACL names one of the user's groups. A token may leave it uncertain whether the user is in that
/// group, for example if the issuer has left the groups out. In that case a DENY ACL applies, and an ALLOW ACL does
/// not.
fn applies_to_groups(acl: &Acl, groups: &UserGroups) -> bool {
    let Some(group) = acl.principal.strip_prefix(GROUP_PREFIX) else { return false };
    match acl.permission_type {
        AclPermissionType::Allow => groups.names.contains(group),
        _ => groups.may_include(group),
    }
}

/// Returns an ACL that denies something to one of these groups, from any host.
pub fn denial_of_groups<'a>(acls: &'a Acls, groups: &UserGroups) -> Option<&'a Acl> {
    if groups.is_empty() {
        return None;
    }
    let of_groups = acls.of_principal_type(GROUP_PREFIX);
    of_groups.filter(|acl| acl.permission_type == AclPermissionType::Deny && applies_to_groups(acl, groups)).min()
}

/// The ACL principal that matches all users.
const WILDCARD_PRINCIPAL: &str = "User:*";
/// The start of an ACL principal that names a group of users.
const GROUP_PREFIX: &str = "Group:";

impl Authorizer {
    /// Reads `super.users` and `allow.everyone.if.no.acl.found`.
    ///
    /// # Errors
    /// A super user has no principal type. The error message is the same as Kafka's.
    pub fn new(super_users: Option<&str>, allow_everyone: Option<&str>) -> Result<Self, String> {
        let names = super_users.unwrap_or_default().split(';').map(java_trim).filter(|name| !name.is_empty());
        let super_users = names.map(|name| match name.contains(':') {
            true => Ok(name.to_owned()),
            false => Err(format!("expected a string in format principalType:principalName but got {name}")),
        });
        Ok(Self {
            super_users: super_users.collect::<Result<_, _>>()?,
            allow_everyone_if_no_acl_found: allow_everyone.is_some_and(|it| java_trim(it).eq_ignore_ascii_case("true")),
        })
    }

    /// Returns the rule that decides whether the client may do `operation` on a resource.
    ///
    /// A DENY ACL overrides any ALLOW ACL. If no ACL matches the client and the operation, access is denied. There is
    /// one exception: if the resource has no ACLs for any principal, `allow.everyone.if.no.acl.found` decides.
    pub fn authorize(
        &self,
        acls: &Acls,
        client: &Client,
        operation: AclOperation,
        resource: (ResourceType, &str),
    ) -> Rule {
        if self.super_users.contains(&client.principal) {
            return Rule::SuperUser;
        }
        let mut search = Search { client, operation, resource, allow: None, is_covered: false };
        // Scan the ACLs for this name and its prefixes first, then those for the wildcard name `*`.
        let deny = search.scan(acls, resource.1, PatternType::Unknown);
        let deny = deny.or_else(|| search.scan(acls, WILDCARD, PatternType::Literal));
        match deny.or(search.allow) {
            Some(acl) => Rule::Acl(Box::new(acl.clone())),
            None => Rule::Default { is_allowed: !search.is_covered && self.allow_everyone_if_no_acl_found },
        }
    }

    /// Returns a DENY ACL that applies to the client through one of its groups. Returns `None` for a super user, to
    /// whom no DENY applies.
    pub fn denial_by_group<'a>(&self, acls: &'a Acls, client: &Client) -> Option<&'a Acl> {
        if self.super_users.contains(&client.principal) {
            return None;
        }
        denial_of_groups(acls, client.groups.as_ref()?)
    }

    /// Returns true if the client may do `operation` on at least one resource of this type. For example, an idempotent
    /// producer needs Write on some topic (`Authorizer.authorizeByResourceType`).
    pub fn authorize_any(
        &self,
        acls: &Acls,
        client: &Client,
        operation: AclOperation,
        resource_type: ResourceType,
    ) -> bool {
        // First try to authorize a dummy resource name, as Kafka does. This handles super users and
        // `allow.everyone.if.no.acl.found`.
        if self.authorize(acls, client, operation, (resource_type, "hardcode")).is_allowed() {
            return true;
        }
        let (mut denied, mut denied_prefixes, mut allowed) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        let mut all_allowed = false;
        let is_relevant = |acl: &&Acl| {
            let operation_matches = acl.operation == operation || acl.operation == AclOperation::All;
            acl.resource_type == resource_type && operation_matches
        };
        for acl in client.acls(acls).filter(is_relevant) {
            let name = acl.resource_name.as_str();
            match (acl.permission_type, acl.pattern_type) {
                (AclPermissionType::Deny, PatternType::Literal) if name == WILDCARD => return false,
                (AclPermissionType::Deny, PatternType::Literal) => drop(denied.insert(name)),
                (AclPermissionType::Deny, _) => drop(denied_prefixes.insert(name)),
                (_, PatternType::Literal) if name == WILDCARD => all_allowed = true,
                _ => allowed.push(acl),
            }
        }
        let has_denied_prefix = |name: &str| {
            let ends = name.char_indices().map(|(at, character)| at + character.len_utf8());
            ends.filter_map(|end| name.get(..end)).any(|prefix| denied_prefixes.contains(prefix))
        };
        all_allowed
            || allowed.iter().any(|acl| {
                let name = acl.resource_name.as_str();
                let is_denied = acl.pattern_type == PatternType::Literal && denied.contains(name);
                !is_denied && !has_denied_prefix(name)
            })
    }
}

/// The search for the ACLs that apply to one operation on one resource.
struct Search<'a> {
    client: &'a Client,
    operation: AclOperation,
    resource: (ResourceType, &'a str),
    /// The most recently scanned ACL that allows the operation.
    allow: Option<&'a Acl>,
    /// True if some ACL covers the resource, even one for another principal.
    is_covered: bool,
}

impl<'a> Search<'a> {
    /// Scans the ACLs for `name`, which is the resource name or `*`. Continues with the ACLs for shorter and shorter
    /// prefixes of the resource name. Returns the first ACL that denies the operation.
    ///
    /// ACLs are sorted by descending name, then by pattern type. `first_pattern` is the pattern type to start at. Pass
    /// `PatternType::Unknown`, which sorts first, to include all pattern types.
    ///
    /// The wildcard ACL (literal `*`) has the same quirk as in Apache Kafka: it does not match a resource name such as
    /// `*a`, where `*` is followed by more characters.
    fn scan(&mut self, acls: &'a Acls, name: &str, first_pattern: PatternType) -> Option<&'a Acl> {
        let (resource_type, resource_name) = self.resource;
        let mut candidates = acls.starting_at(resource_type, name, first_pattern);
        while let Some(acl) = candidates.next().filter(|acl| acl.resource_type == resource_type) {
            let common = common_prefix(resource_name, &acl.resource_name);
            let is_literal = acl.pattern_type == PatternType::Literal;
            if common.len() == acl.resource_name.len() {
                if is_literal && common.len() != resource_name.len() {
                    continue;
                }
            } else if !(is_literal && acl.resource_name == WILDCARD) {
                // This ACL's name is not a prefix of the resource name. Jump ahead to the ACLs for `common`, the prefix
                // that both names share. None of the names in between can be a prefix either. For example, for the
                // resource `foobar`, an ACL for `fooa` makes us jump to `foo`.
                candidates = acls.starting_at(resource_type, common, first_pattern);
                continue;
            }
            self.is_covered = true;
            if !self.client.matches(acl) || !self.has_operation(acl) {
                continue;
            }
            match acl.permission_type {
                AclPermissionType::Allow => self.allow = Some(acl),
                _ => return Some(acl),
            }
        }
        None
    }

    /// Returns true if the ACL applies to the operation. Allowing Read, Write, Delete or Alter also allows Describe;
    /// denying them does not deny Describe. Likewise, allowing AlterConfigs also allows DescribeConfigs.
    fn has_operation(&self, acl: &Acl) -> bool {
        use AclOperation::*;
        let is_allow = acl.permission_type == AclPermissionType::Allow;
        match self.operation {
            _ if acl.operation == All || acl.operation == self.operation => true,
            Describe if is_allow => matches!(acl.operation, Read | Write | Delete | Alter),
            DescribeConfigs if is_allow => acl.operation == AlterConfigs,
            _ => false,
        }
    }
}

/// Returns the longest common prefix of two names.
fn common_prefix<'a>(name: &'a str, other: &str) -> &'a str {
    let mut end = name.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    name.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests;
