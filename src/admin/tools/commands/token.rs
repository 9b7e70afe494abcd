//! `ottla token`: delegation tokens (`DelegationTokenCommand`, KIP-48).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use client::cluster::Cluster;
use client::protocol::{joined, string};
use kafka_protocol::messages::create_delegation_token_request::CreatableRenewers;
use kafka_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};
use model::{ErrorCode, KafkaPrincipal};
use serde::Serialize;

use crate::commands::running::ClusterCommand;
use crate::frame::error::{self, ToolError};
use crate::frame::report::{Report, Table, lines};
use crate::frame::units::parse_ms;

/// The commands of `ottla token`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Creates a token. Its id and HMAC serve as the SCRAM user name and password.
    Create {
        /// The owner of the token, such as User:alice; by default, the principal that creates it.
        #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
        owner_principal: Option<KafkaPrincipal>,
        /// A principal that may renew the token, besides the owner; may be repeated.
        #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
        renewer_principal: Vec<KafkaPrincipal>,
        /// The maximum lifetime of the token, including renewals, in milliseconds; -1 uses the broker's maximum.
        #[arg(long, value_name = "MS", default_value_t = -1, value_parser = parse_ms, allow_negative_numbers = true)]
        max_life_time_period: i64,
        /// Only checks whether this client can use tokens.
        #[arg(long)]
        dry_run: bool,
    },
    /// Lists tokens.
    List {
        /// Only tokens of this principal; may be repeated.
        #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
        owner_principal: Vec<KafkaPrincipal>,
    },
    /// Renews a token.
    Renew {
        /// The HMAC of the token.
        hmac: String,
        /// The token's new expiry time, in milliseconds from now; -1 uses the broker's default.
        #[arg(long, value_name = "MS", default_value_t = -1, value_parser = parse_ms, allow_negative_numbers = true)]
        renew_time_period: i64,
        /// Only checks whether the token exists and has not expired.
        #[arg(long)]
        dry_run: bool,
    },
    /// Expires a token.
    Expire {
        /// The HMAC of the token.
        hmac: String,
        /// The token's new expiry time, in milliseconds from now; -1 deletes it at once.
        #[arg(long, value_name = "MS", default_value_t = -1, value_parser = parse_ms, allow_negative_numbers = true)]
        expiry_time_period: i64,
        /// Only checks whether the token exists.
        #[arg(long)]
        dry_run: bool,
    },
}

fn principal(text: &str) -> Result<KafkaPrincipal, String> {
    match text.split_once(':') {
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => Ok(KafkaPrincipal::parse(text)),
        _ => Err("it must be TYPE:NAME, such as User:alice".to_owned()),
    }
}

impl ClusterCommand for Command {
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        let invalid = |_| ToolError::Usage("the HMAC is not base64".to_owned());
        match self {
            Self::Create { dry_run: true, .. } => {
                read(cluster, &[]).await?;
                Ok(Report::new("a token would be created (dry run)", &TokenList { tokens: Vec::new() }))
            }
            Self::Renew { hmac, dry_run: true, .. } => preview(cluster, &hmac, "renewed", true).await,
            Self::Expire { hmac, expiry_time_period, dry_run: true } => {
                preview(cluster, &hmac, "expired", expiry_time_period >= 0).await
            }
            Self::Create { owner_principal, renewer_principal, max_life_time_period, .. } => {
                create(cluster, owner_principal, &renewer_principal, max_life_time_period).await
            }
            Self::List { owner_principal } => read(cluster, &owner_principal).await.map(report),
            Self::Renew { hmac, renew_time_period, .. } => {
                let request = RenewDelegationTokenRequest::default()
                    .with_hmac(BASE64.decode(hmac).map_err(invalid)?.into())
                    .with_renew_period_ms(renew_time_period);
                let response = cluster.call(&request).await?;
                error::check(response.error_code, None)?;
                Ok(expiry(response.expiry_timestamp_ms))
            }
            Self::Expire { hmac, expiry_time_period, .. } => {
                let request = ExpireDelegationTokenRequest::default()
                    .with_hmac(BASE64.decode(hmac).map_err(invalid)?.into())
                    .with_expiry_time_period_ms(expiry_time_period);
                let response = cluster.call(&request).await?;
                error::check(response.error_code, None)?;
                Ok(expiry(response.expiry_timestamp_ms))
            }
        }
    }
}

/// The output of `ottla token renew` and `expire`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Expiry {
    /// When the token expires, in milliseconds since the Unix epoch.
    expires_at: i64,
    /// True if nothing was changed, because of `--dry-run`. `expires_at` is then the unchanged time.
    is_dry_run: bool,
}

fn expiry(expires_at: i64) -> Report {
    Report::new(format!("expires at {expires_at}"), &Expiry { expires_at, is_dry_run: false })
}

async fn preview(cluster: &mut Cluster, hmac: &str, done: &str, must_be_valid: bool) -> Result<Report, ToolError> {
    let token = read(cluster, &[]).await?.into_iter().find(|token| token.hmac == hmac);
    let token = token.ok_or_else(|| ToolError::kafka(ErrorCode::DelegationTokenNotFound, "no token has this HMAC"))?;
    if must_be_valid && token.expires_at < host::clock::now().0 {
        return Err(ToolError::kafka(ErrorCode::DelegationTokenExpired, format!("token {}", token.id)));
    }
    let text = lines([format!("token {} of {}: would be {done} (dry run)", token.id, token.owner)]);
    Ok(Report::new(text, &Expiry { expires_at: token.expires_at, is_dry_run: true }))
}

/// The output of `ottla token create` and `list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TokenList {
    tokens: Vec<ListedToken>,
}

/// A token. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ListedToken {
    id: String,
    hmac: String,
    owner: String,
    renewers: Vec<String>,
    issued_at: i64,
    expires_at: i64,
    /// The end of the token's maximum lifetime. Renewals cannot extend it.
    max_expires_at: i64,
}

fn report(tokens: Vec<ListedToken>) -> Report {
    let mut table = Table::new(["TOKEN", "HMAC", "OWNER", "RENEWERS", "ISSUED", "EXPIRES", "LATEST-EXPIRY"]);
    for token in &tokens {
        table.row([
            token.id.clone(),
            token.hmac.clone(),
            token.owner.clone(),
            joined(&token.renewers),
            token.issued_at.to_string(),
            token.expires_at.to_string(),
            token.max_expires_at.to_string(),
        ]);
    }
    Report::new(table.to_string(), &TokenList { tokens })
}

async fn create(
    cluster: &mut Cluster,
    owner: Option<KafkaPrincipal>,
    renewers: &[KafkaPrincipal],
    max_lifetime_ms: i64,
) -> Result<Report, ToolError> {
    let renewer = |principal: &KafkaPrincipal| {
        CreatableRenewers::default()
            .with_principal_type(string(&principal.principal_type))
            .with_principal_name(string(&principal.name))
    };
    let request = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(owner.as_ref().map(|owner| string(&owner.principal_type)))
        .with_owner_principal_name(owner.as_ref().map(|owner| string(&owner.name)))
        .with_renewers(renewers.iter().map(renewer).collect())
        .with_max_lifetime_ms(max_lifetime_ms);
    let response = cluster.call(&request).await?;
    error::check(response.error_code, None)?;
    Ok(report(vec![ListedToken {
        id: response.token_id.to_string(),
        hmac: BASE64.encode(&response.hmac),
        owner: format!("{}:{}", &*response.principal_type, &*response.principal_name),
        renewers: renewers.iter().map(ToString::to_string).collect(),
        issued_at: response.issue_timestamp_ms,
        expires_at: response.expiry_timestamp_ms,
        max_expires_at: response.max_timestamp_ms,
    }]))
}

async fn read(cluster: &mut Cluster, owners: &[KafkaPrincipal]) -> Result<Vec<ListedToken>, ToolError> {
    let owner = |principal: &KafkaPrincipal| {
        DescribeDelegationTokenOwner::default()
            .with_principal_type(string(&principal.principal_type))
            .with_principal_name(string(&principal.name))
    };
    let owners = owners.iter().map(owner).collect::<Vec<_>>();
    let request = DescribeDelegationTokenRequest::default().with_owners((!owners.is_empty()).then_some(owners));
    let response = cluster.call(&request).await?;
    error::check(response.error_code, None)?;
    let token = |token: kafka_protocol::messages::describe_delegation_token_response::DescribedDelegationToken| {
        let renewers = token.renewers.iter();
        ListedToken {
            id: token.token_id.to_string(),
            hmac: BASE64.encode(&token.hmac),
            owner: format!("{}:{}", &*token.principal_type, &*token.principal_name),
            renewers: renewers.map(|it| format!("{}:{}", &*it.principal_type, &*it.principal_name)).collect(),
            issued_at: token.issue_timestamp,
            expires_at: token.expiry_timestamp,
            max_expires_at: token.max_timestamp,
        }
    };
    Ok(response.tokens.into_iter().map(token).collect())
}
