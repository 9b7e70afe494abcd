//! ACLs: the operations that a principal may or may not perform on resources (`AclBinding`).

use std::cmp::Ordering;

/// Defines an enum with Kafka's numbers and names. Unknown numbers map to the variant `Unknown`.
macro_rules! codes {
    ($( #[$doc:meta] )* $name:ident { $( $( #[$variant_doc:meta] )* $variant:ident = $code:literal, $text:literal; )* }) => {
        $( #[$doc] )*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i8)]
        pub enum $name { $( $( #[$variant_doc] )* $variant = $code, )* }

        impl $name {
            /// All variants, ordered by number.
            pub const ALL: &[Self] = &[$( Self::$variant, )*];

            /// Returns the variant with this number.
            pub fn from_code(code: i8) -> Self {
                match code { $( $code => Self::$variant, )* _ => Self::Unknown }
            }

            /// Returns the numeric code used in requests and metadata records.
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// Returns Kafka's name.
            pub const fn name(self) -> &'static str {
                match self { $( Self::$variant => $text, )* }
            }

            /// Returns true unless this value is `Unknown` or `Any`, neither of which is valid in an ACL.
            pub const fn is_concrete(self) -> bool {
                !matches!(self, Self::Unknown | Self::Any)
            }
        }
    };
}

codes! {
    /// The type of a resource.
    ResourceType {
        /// An unknown number.
        Unknown = 0, "UNKNOWN";
        /// Filters only: matches any type.
        Any = 1, "ANY";
        /// A topic.
        Topic = 2, "TOPIC";
        /// A group.
        Group = 3, "GROUP";
        /// The cluster; its name is [`CLUSTER`].
        Cluster = 4, "CLUSTER";
        /// A transactional id.
        TransactionalId = 5, "TRANSACTIONAL_ID";
        /// A delegation token.
        DelegationToken = 6, "DELEGATION_TOKEN";
        /// A principal. ACLs on this resource control who may create or describe that principal's delegation tokens.
        User = 7, "USER";
    }
}

codes! {
    /// How the name in an ACL or filter is matched against resource names (KIP-290).
    PatternType {
        /// An unknown number.
        Unknown = 0, "UNKNOWN";
        /// Filters only: matches any type.
        Any = 1, "ANY";
        /// Filters only: matches every literal, wildcard or prefixed ACL that applies to the named resource.
        Match = 2, "MATCH";
        /// The resource with this name; the name `*` matches all resources.
        Literal = 3, "LITERAL";
        /// All resources whose names start with this prefix.
        Prefixed = 4, "PREFIXED";
    }
}

codes! {
    /// An operation on a resource.
    AclOperation {
        /// An unknown number.
        Unknown = 0, "UNKNOWN";
        /// Filters only: matches any operation.
        Any = 1, "ANY";
        /// Makes an ACL apply to every operation.
        All = 2, "ALL";
        /// Read records, or take part in a group.
        Read = 3, "READ";
        /// Write records, or use a transactional id.
        Write = 4, "WRITE";
        /// Create topics.
        Create = 5, "CREATE";
        /// Delete the resource, or records.
        Delete = 6, "DELETE";
        /// Alter the resource.
        Alter = 7, "ALTER";
        /// Describe the resource.
        Describe = 8, "DESCRIBE";
        /// Requests between nodes.
        ClusterAction = 9, "CLUSTER_ACTION";
        /// Describe configurations.
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        /// Alter configurations.
        AlterConfigs = 11, "ALTER_CONFIGS";
        /// Write with an idempotent producer.
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        /// Create delegation tokens for another principal.
        CreateTokens = 13, "CREATE_TOKENS";
        /// Describe the delegation tokens of another principal.
        DescribeTokens = 14, "DESCRIBE_TOKENS";
        /// Take part in two-phase commits (KIP-939).
        TwoPhaseCommit = 15, "TWO_PHASE_COMMIT";
    }
}

codes! {
    /// The permission type of an ACL: allow or deny.
    AclPermissionType {
        /// An unknown number.
        Unknown = 0, "UNKNOWN";
        /// Filters only: matches both `Allow` and `Deny`.
        Any = 1, "ANY";
        /// Forbids the operation, whatever other ACLs allow.
        Deny = 2, "DENY";
        /// Allows the operation.
        Allow = 3, "ALLOW";
    }
}

/// The name of the cluster resource.
pub const CLUSTER: &str = "kafka-cluster";
/// The wildcard that matches any resource name, principal name or host.
pub const WILDCARD: &str = "*";

impl ResourceType {
    /// Returns the type's name as written in the audit log (`SecurityUtils.resourceTypeName`).
    pub const fn audit_name(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Any => "Any",
            Self::Topic => "Topic",
            Self::Group => "Group",
            Self::Cluster => "Cluster",
            Self::TransactionalId => "TransactionalId",
            Self::DelegationToken => "DelegationToken",
            Self::User => "User",
        }
    }

    /// Returns the operations that exist for this type (`AclEntry.supportedOperations`).
    pub const fn operations(self) -> &'static [AclOperation] {
        use AclOperation::*;
        match self {
            Self::Topic => &[Read, Write, Create, Describe, Delete, Alter, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Describe, Delete, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[Create, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, Alter, Describe],
            Self::TransactionalId => &[Describe, Write, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
            Self::Unknown | Self::Any => &[],
        }
    }
}

/// An ACL (`StandardAcl`).
///
/// ACLs sort as in Apache Kafka's authorizer: by resource type, then by resource name *descending*. In descending
/// order, a name comes before all its prefixes. A forward scan from a resource's name therefore reaches the ACLs for
/// its prefixes, longest prefix first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: ResourceType,
    /// The resource name, or name prefix.
    pub resource_name: String,
    /// How `resource_name` is matched against resource names.
    pub pattern_type: PatternType,
    /// The principal, as `Type:Name`; all users if it is `User:*`.
    pub principal: String,
    /// The address from which the principal connects; all addresses if it is `*`.
    pub host: String,
    /// The operation.
    pub operation: AclOperation,
    /// The permission type.
    pub permission_type: AclPermissionType,
}

impl Ord for Acl {
    fn cmp(&self, other: &Self) -> Ordering {
        let key = |acl: &Self| (acl.pattern_type, acl.operation);
        self.resource_type
            .cmp(&other.resource_type)
            .then_with(|| other.resource_name.cmp(&self.resource_name))
            .then_with(|| key(self).cmp(&key(other)))
            .then_with(|| self.principal.cmp(&other.principal))
            .then_with(|| self.host.cmp(&other.host))
            .then_with(|| self.permission_type.cmp(&other.permission_type))
    }
}

impl PartialOrd for Acl {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl std::fmt::Display for Acl {
    /// Writes the ACL as in Apache Kafka's audit log.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "StandardAcl[resourceType={}, resourceName={}, patternType={}, principal={}, host={}, operation={}, \
             permissionType={}]",
            self.resource_type.name(),
            self.resource_name,
            self.pattern_type.name(),
            self.principal,
            self.host,
            self.operation.name(),
            self.permission_type.name(),
        )
    }
}

/// A filter for ACLs (`AclBindingFilter`). A field that is `None` matches any value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    /// The type of the resources.
    pub resource_type: ResourceType,
    /// The name of a resource.
    pub resource_name: Option<String>,
    /// How `resource_name` is matched against the names in ACLs.
    pub pattern_type: PatternType,
    /// The principal, as `Type:Name`.
    pub principal: Option<String>,
    /// The host.
    pub host: Option<String>,
    /// The operation.
    pub operation: AclOperation,
    /// The permission type.
    pub permission_type: AclPermissionType,
}

impl AclFilter {
    /// Returns true if an ACL matches all parts of the filter.
    pub fn matches(&self, acl: &Acl) -> bool {
        let accepts = |filter: &Option<String>, value: &str| filter.as_deref().is_none_or(|filter| filter == value);
        (self.resource_type == ResourceType::Any || self.resource_type == acl.resource_type)
            && self.matches_pattern(acl)
            && accepts(&self.principal, &acl.principal)
            && accepts(&self.host, &acl.host)
            && (self.operation == AclOperation::Any || self.operation == acl.operation)
            && (self.permission_type == AclPermissionType::Any || self.permission_type == acl.permission_type)
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        if !matches!(self.pattern_type, PatternType::Any | PatternType::Match) && self.pattern_type != acl.pattern_type
        {
            return false;
        }
        let Some(name) = self.resource_name.as_deref() else { return true };
        if self.pattern_type != PatternType::Match {
            return name == acl.resource_name;
        }
        match acl.pattern_type {
            PatternType::Literal => name == acl.resource_name || acl.resource_name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&acl.resource_name),
            _ => false,
        }
    }
}
