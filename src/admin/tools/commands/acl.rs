//! `ottla acl` (`AclCommand`).

pub mod arguments;
pub mod reach;
pub mod why;

use client::admin::acls::{self, ANY};
use client::cluster::Cluster;
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, WILDCARD};
use serde::Serialize;
use sorting::Order as _;

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, Table};
use crate::queries::acl::{ListedAcl, describe, read_all};
use arguments::{AddArgs, FilterArgs};
use reach::Syntax;

/// The commands of `ottla acl`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists ACLs. If a resource is given, lists every ACL that applies to it.
    List(FilterArgs),
    /// Adds ACLs.
    Add {
        #[command(flatten)]
        acls: AddArgs,
        /// Shows the ACLs that would be added, and changes nothing.
        #[arg(long)]
        dry_run: bool,
        /// Also adds a denial that matches nothing. The stand-in for `kafka-acls` must accept what Kafka's does.
        #[arg(long, hide = true)]
        as_kafka_acls: bool,
    },
    /// Removes all ACLs that match the options.
    Remove {
        #[command(flatten)]
        filter: FilterArgs,
        /// Shows the ACLs that would be removed, and changes nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Explains whether a client may perform an operation on a resource, and shows the deciding ACL.
    Why(why::WhyArgs),
}

impl ClusterCommand for Command {
    fn deletes(&self) -> bool {
        matches!(self, Self::Remove { .. })
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List(filter) => Ok(list(&read_all(cluster, &filter.filters(PatternType::Match)).await?)),
            Self::Add { acls, dry_run, as_kafka_acls } => {
                let acls = acls.acls().map_err(ToolError::Usage)?;
                if !as_kafka_acls && let Some(reason) = acls.iter().find_map(|acl| reach::refusal(acl, Syntax::Options))
                {
                    return Err(ToolError::Usage(reason));
                }
                add(cluster, &acls, dry_run).await
            }
            Self::Remove { filter, dry_run } => remove(cluster, &filter, dry_run).await,
            Self::Why(args) => why::why(cluster, &args).await,
        }
    }
}

/// The output of `ottla acl list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AclList {
    acls: Vec<ListedAcl>,
}

fn list(acls: &[Acl]) -> Report {
    let acls: Vec<ListedAcl> = acls.iter().map(ListedAcl::from).collect();
    let mut table = Table::new(["RESOURCE", "NAME", "PATTERN", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"]);
    for acl in &acls {
        table.row([
            acl.resource_type.to_owned(),
            acl.resource_name.clone(),
            acl.pattern_type.to_owned(),
            acl.principal.clone(),
            acl.host.clone(),
            acl.operation.to_owned(),
            acl.permission_type.to_owned(),
        ]);
    }
    Report::new(table.to_string(), &AclList { acls })
}

async fn add(cluster: &mut Cluster, acls: &[Acl], is_dry_run: bool) -> Result<Report, ToolError> {
    let mut changes = Changes::new(is_dry_run);
    let denials = read_all(cluster, &[AclFilter { permission_type: AclPermissionType::Deny, ..ANY }]).await;
    for acl in acls {
        changes.warn(reach::warning(acl, Syntax::Options));
        changes.warn(overriding_denial(denials.as_deref().unwrap_or_default(), acl));
    }
    if is_dry_run {
        // DescribeAcls fails as CreateAcls would if the cluster has no authorizer.
        let right = crate::queries::rights::alter_cluster(cluster).await.and(denials.map(drop));
        for acl in acls {
            let mut result = right.clone();
            if result.is_ok() && acl.resource_name.is_empty() {
                let reason = "the name or prefix is empty; for all names, use the literal name *";
                result = Err(ToolError::kafka(model::ErrorCode::InvalidRequest, reason));
            }
            changes.add(describe(acl), result);
        }
        return Ok(changes.report("added"));
    }
    for (acl, result) in acls.iter().zip(create(cluster, acls).await?) {
        changes.add(describe(acl), result);
    }
    Ok(changes.report("added"))
}

/// Returns a warning if an ALLOW cannot help, because a denial covers all that it allows.
fn overriding_denial(denials: &[Acl], allow: &Acl) -> Option<String> {
    if allow.permission_type != AclPermissionType::Allow {
        return None;
    }
    let filter = AclFilter {
        pattern_type: PatternType::Match,
        principal: None,
        host: None,
        operation: AclOperation::Any,
        permission_type: AclPermissionType::Deny,
        ..only(allow)
    };
    let covers = |denial: &&Acl| {
        // The denial of one name leaves the other names of a prefix allowed.
        let is_one_name = denial.pattern_type == PatternType::Literal && denial.resource_name != WILDCARD;
        filter.matches(denial)
            && (allow.pattern_type == PatternType::Literal || !is_one_name)
            && (denial.principal == allow.principal || denial.principal == "User:*")
            && (denial.host == allow.host || denial.host == WILDCARD)
            && (denial.operation == allow.operation || denial.operation == AclOperation::All)
    };
    let denial = describe(denials.iter().find(covers)?);
    Some(format!("acl {}: it has no effect until you remove the denial {denial}", describe(allow)))
}

/// Returns the filter that matches exactly this ACL.
fn only(acl: &Acl) -> AclFilter {
    AclFilter {
        resource_type: acl.resource_type,
        resource_name: Some(acl.resource_name.clone()),
        pattern_type: acl.pattern_type,
        principal: Some(acl.principal.clone()),
        host: Some(acl.host.clone()),
        operation: acl.operation,
        permission_type: acl.permission_type,
    }
}

/// Creates ACLs, and returns the result of each.
pub async fn create(cluster: &mut Cluster, acls: &[Acl]) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    Ok(acls::create(cluster, acls).await?.into_iter().map(|result| Ok(result?)).collect())
}

/// Deletes exactly these ACLs, and returns the result of each.
pub async fn delete(cluster: &mut Cluster, acls: &[Acl]) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    let results = acls::delete(cluster, &Vec::from_iter(acls.iter().map(only))).await?;
    Ok(results.into_iter().map(|deleted| deleted?.into_iter().try_for_each(|(_, result)| Ok(result?))).collect())
}

async fn remove(cluster: &mut Cluster, args: &FilterArgs, is_dry_run: bool) -> Result<Report, ToolError> {
    let filters = args.filters(PatternType::Literal);
    if args.is_empty() {
        return Err(ToolError::Usage("specify a resource or a principal".to_owned()));
    }
    let mut changes = Changes::new(is_dry_run);
    if is_dry_run {
        crate::queries::rights::alter_cluster(cluster).await?;
        for acl in read_all(cluster, &filters).await? {
            changes.add(describe(&acl), Ok(()));
        }
        return Ok(changes.report("removed"));
    }
    let (mut removed, mut outcome) = (Vec::new(), Ok(()));
    for result in acls::delete(cluster, &filters).await? {
        match result {
            Ok(deleted) => removed.extend(deleted),
            Err(error) => outcome = outcome.and(Err(ToolError::from(error))),
        }
    }
    if removed.is_empty() {
        outcome.clone()?;
    }
    removed.order_by(|(a, _), (b, _)| a.cmp(b));
    for (acl, result) in removed {
        changes.add(describe(&acl), result.map_err(ToolError::from));
    }
    Ok(changes.report("removed").ended_by(outcome.err()))
}
