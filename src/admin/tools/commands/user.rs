//! `ottla user`: SCRAM users (`ConfigCommand --entity-type users`, KIP-554).

mod brokers;
mod leftovers;

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use model::ErrorCode;
use security::scram::{MAX_ITERATIONS, MIN_ITERATIONS, ScramMechanism};
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use crate::commands::running::ClusterCommand;
use crate::frame::error::{self, ToolError};
use crate::frame::password;
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, Table};
use leftovers::Leftovers;

/// The commands of `ottla user`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists users with their mechanisms.
    List {
        /// Only these users.
        #[arg(value_name = "USER")]
        users: Vec<String>,
    },
    /// Adds a user or changes a user's password. Prompts for the password, or reads it from stdin if piped.
    Set(SetArgs),
    /// Deletes users, with their delegation tokens and open connections. Lists the ACLs and quotas that still name them.
    Delete(DeleteArgs),
}

/// The options of `ottla user delete`.
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// The users.
    #[arg(value_name = "USER", required = true)]
    users: Vec<String>,
    /// Deletes only the credentials for this mechanism; by default, those for all mechanisms.
    #[arg(long, value_parser = mechanism)]
    mechanism: Option<ScramMechanism>,
    /// Also deletes the ACLs and quotas that name the users, even if the users were deleted earlier.
    ///
    /// That includes denials, and affects clients that log in under the same name by other means than SCRAM.
    #[arg(long, conflicts_with = "mechanism")]
    purge: bool,
    /// Only checks whether the users could be deleted.
    #[arg(long)]
    dry_run: bool,
}

/// The options of `ottla user set`.
#[derive(Debug, clap::Args)]
pub struct SetArgs {
    /// The user.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    user: String,
    /// Sets the password only for SCRAM-SHA-256 or SCRAM-SHA-512. May be repeated. By default, it is set for
    /// SCRAM-SHA-512, and also for SCRAM-SHA-256 if the user has one for that.
    #[arg(long, value_parser = mechanism)]
    mechanism: Vec<ScramMechanism>,
    /// The number of times that the password is hashed.
    #[arg(long, default_value_t = MIN_ITERATIONS,
        value_parser = clap::value_parser!(i32).range(i64::from(MIN_ITERATIONS)..=i64::from(MAX_ITERATIONS)))]
    iterations: i32,
    /// Uses this password instead of reading one from stdin. Other local users may see it in the process list.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    password: Option<String>,
    /// Takes the password from this environment variable, which the process list does not show.
    #[arg(long, value_name = "NAME", conflicts_with = "password")]
    password_env: Option<String>,
    /// Only checks whether the user could be added or changed. Reads no password.
    #[arg(long)]
    dry_run: bool,
}

fn mechanism(name: &str) -> Result<ScramMechanism, String> {
    let found = ScramMechanism::ALL.into_iter().find(|mechanism| mechanism.name().eq_ignore_ascii_case(name));
    found.ok_or_else(|| "it must be SCRAM-SHA-256 or SCRAM-SHA-512".to_owned())
}

impl ClusterCommand for Command {
    fn deletes(&self) -> bool {
        matches!(self, Self::Delete(_))
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List { users } => list(cluster, &users).await,
            Self::Set(args) => set(cluster, args).await,
            Self::Delete(args) => delete(cluster, &args).await,
        }
    }
}

/// The output of `ottla user list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UserList {
    users: Vec<ListedUser>,
}

/// A user's credential for one SCRAM mechanism.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ListedUser {
    name: String,
    mechanism: &'static str,
    iterations: i32,
    /// The mechanism's numeric id.
    #[serde(skip)]
    id: i8,
}

async fn list(cluster: &mut Cluster, users: &[String]) -> Result<Report, ToolError> {
    let users = read(cluster, users).await?;
    let mut table = Table::new(["USER", "MECHANISM", "ITERATIONS"]);
    for user in &users {
        table.row([user.name.clone(), user.mechanism.to_owned(), user.iterations.to_string()]);
    }
    Ok(Report::new(table.to_string(), &UserList { users }))
}

/// Returns one entry per user and mechanism. An empty `users` list selects all users.
async fn read(cluster: &mut Cluster, users: &[String]) -> Result<Vec<ListedUser>, ToolError> {
    let names = users.iter().map(|name| UserName::default().with_name(string(name))).collect();
    let request = DescribeUserScramCredentialsRequest::default().with_users((!users.is_empty()).then_some(names));
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut found = Vec::new();
    for user in response.results {
        error::check(user.error_code, user.error_message.as_deref())?;
        found.extend(user.credential_infos.iter().map(|info| ListedUser {
            name: user.user.to_string(),
            mechanism: ScramMechanism::from_id(info.mechanism).map_or("unknown", ScramMechanism::name),
            iterations: info.iterations,
            id: info.mechanism,
        }));
    }
    found.order_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    Ok(found)
}

/// Returns a warning if a user name is probably not the one that a client will log in with.
fn name_warning(name: &str) -> Option<String> {
    if name.trim() != name {
        return Some(format!("the name {name:?} starts or ends with white space, which its clients must send too"));
    }
    let plain = name.strip_prefix("User:")?;
    Some(format!("the user {name} gets the principal User:{name}; for the principal {name}, name the user {plain}"))
}

async fn set(cluster: &mut Cluster, args: SetArgs) -> Result<Report, ToolError> {
    let mut mechanisms = args.mechanism.iter().copied().collect_set();
    if mechanisms.is_empty() {
        // Replace every credential that the user has. Otherwise the old password would still log in.
        match read(cluster, std::slice::from_ref(&args.user)).await {
            Ok(found) => mechanisms.extend(found.iter().filter_map(|it| ScramMechanism::from_id(it.id))),
            Err(error) if error.is(ErrorCode::ResourceNotFound) => {}
            Err(error) => return Err(error),
        }
        mechanisms.insert(ScramMechanism::Sha512);
    }
    let credentials = Vec::from_iter(mechanisms.iter().map(|mechanism| (args.user.clone(), *mechanism as i8)));
    let mut changes = warned(cluster, &credentials, args.dry_run).await;
    changes.warn(name_warning(&args.user));
    if args.dry_run {
        let right = crate::queries::rights::alter_cluster(cluster).await;
        return Ok(with_results(changes, Results::from([(args.user, right)])).report("set"));
    }
    let password = match (args.password, &args.password_env) {
        (Some(password), _) => password,
        (None, Some(variable)) => password::from_variable(variable)?,
        (None, None) => password::read(&args.user).await?,
    };
    // A request may name each user only once, so build a separate request for each mechanism.
    let mut requests = Vec::new();
    for mechanism in mechanisms {
        let salt = host::random::bytes::<16>().to_vec();
        let salted = mechanism.salted_password(&password, &salt, args.iterations);
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(string(&args.user))
            .with_mechanism(mechanism as i8)
            .with_iterations(args.iterations)
            .with_salt(salt.into())
            .with_salted_password(salted.0);
        requests.push(AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]));
    }
    let results = alter(cluster, requests).await?;
    Ok(with_results(changes, results).report("set"))
}

async fn delete(cluster: &mut Cluster, args: &DeleteArgs) -> Result<Report, ToolError> {
    let mut names = args.users.iter().cloned().collect_set();
    // A request that names users fails if one of them does not exist. `--purge` also takes such a user.
    let mut found = read(cluster, if args.purge { &[] } else { &args.users }).await?;
    found.retain(|user| names.contains(&user.name));
    // A request may name each user only once, so build a separate request for each mechanism.
    let mut requests = BTreeMap::<i8, AlterUserScramCredentialsRequest>::new();
    let mut credentials = Vec::new();
    for user in found {
        if args.mechanism.is_none_or(|mechanism| mechanism as i8 == user.id) {
            let deletion = ScramCredentialDeletion::default().with_name(string(&user.name)).with_mechanism(user.id);
            requests.entry(user.id).or_default().deletions.push(deletion);
            credentials.push((user.name, user.id));
        } else {
            // The user keeps another credential, and so still needs its ACLs.
            names.remove(&user.name);
        }
    }
    let existing = credentials.iter().map(|(user, _)| user.clone()).collect_set();
    let mut changes = warned(cluster, &credentials, args.dry_run).await;
    // Read the leftovers first, because the deletion may end this client's own connection.
    let mut leftovers = match Leftovers::of(cluster, &names).await {
        Ok(leftovers) => leftovers,
        Err(error) if args.purge => return Err(error.context("--purge cannot list the ACLs and quotas")),
        // A user whose password has leaked must be deleted in any case.
        Err(error) => {
            changes.warn(Some(format!("it is not known which ACLs and quotas are left behind: {error}")));
            Leftovers::default()
        }
    };
    if let Some(absent) = names.iter().find(|name| !existing.contains(*name) && !leftovers.has_any_of(name)) {
        let message = format!("there is no user {absent}, and no ACL or quota names it");
        return Err(ToolError::kafka(ErrorCode::ResourceNotFound, message));
    }

    let results = if args.dry_run {
        let right = crate::queries::rights::alter_cluster(cluster).await;
        existing.into_iter().map(|user| (user, right.clone())).collect_map()
    } else {
        alter(cluster, requests.into_values().collect()).await?
    };
    // A user that could not be deleted keeps its denials and quotas.
    for (user, _) in results.iter().filter(|(_, result)| result.is_err()) {
        leftovers.forget(user);
    }
    let mut changes = with_results(changes, results);
    if args.purge {
        leftovers.delete(cluster, args.dry_run, &mut changes).await;
    } else {
        leftovers.warn(cluster, &mut changes);
    }
    Ok(changes.report("deleted"))
}

/// Returns an output that has the warnings for a change of these credentials.
async fn warned(cluster: &Cluster, credentials: &[(String, i8)], is_dry_run: bool) -> Changes {
    let mut changes = Changes::new(is_dry_run);
    for warning in brokers::warnings(cluster, credentials).await {
        changes.warn(Some(warning));
    }
    changes
}

/// The result for each user.
type Results = BTreeMap<String, Result<(), ToolError>>;

fn with_results(mut changes: Changes, results: Results) -> Changes {
    for (user, result) in results {
        changes.add(user, result);
    }
    changes
}

/// Sends the requests, and returns one result per user: the first error, if any.
async fn alter(cluster: &mut Cluster, requests: Vec<AlterUserScramCredentialsRequest>) -> Result<Results, ToolError> {
    let mut results = Results::new();
    for request in requests {
        let response = match cluster.call(&request).await {
            Err(error) if !results.is_empty() => {
                let error = ToolError::from(error).context("an old credential may be left");
                let deleted = request.deletions.iter().map(|it| &it.name);
                let users = deleted.chain(request.upsertions.iter().map(|it| &it.name));
                results.extend(users.map(|user| (user.to_string(), Err(error.clone()))));
                continue;
            }
            response => response?,
        };
        for user in response.results {
            let result = results.entry(user.user.to_string()).or_insert(Ok(()));
            if result.is_ok() {
                *result = error::check(user.error_code, user.error_message.as_deref());
            }
        }
    }
    Ok(results)
}
