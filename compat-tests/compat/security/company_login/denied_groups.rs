//! A DENY for `/guests` binds whoever may be in that group, also a user with rights of its own.

use anyhow::{Result, ensure};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateDelegationTokenRequest, MetadataRequest, RenewDelegationTokenRequest,
};
use serde_json::{Value, json};

use super::local_keys::{log_in, token};
use super::nodes::{Company, address_for_users, http_address};
use crate::kit::broker::Node;
use crate::kit::http;
use crate::kit::jwt::SigningKey;
use crate::raw::Connection;
use crate::wait::eventually;

const USER: &str = "dev@example.com";
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: i16 = 64;

pub fn check(company: &Company, key: &SigningKey) -> Result<()> {
    company.admin(&format!("acl add --allow-principal User:{USER} --operation Alter --cluster"))?;
    company.admin(&format!("acl add --allow-principal User:{USER} --operation All --topic *"))?;
    let guests = [
        json!({"groups": ["/guests"]}),
        json!({"groups": "/payments,/guests"}),
        json!({"groups": null, "_claim_names": {"groups": "src1"}}),
    ];
    // At least one of the two forwards its requests to the controller.
    for node in company.cluster.nodes().into_iter().take(2) {
        let mut staff = session(node, key, &json!({"groups": ["/staff"]}))?;
        eventually("the user has rights of its own", || {
            ensure!(sees_topics(&mut staff)?);
            Ok(())
        })?;
        let create = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
        let earlier = staff.call(2, &create)?.hmac;
        let renew = RenewDelegationTokenRequest::default().with_hmac(earlier).with_renew_period_ms(-1);
        ensure!(staff.call(2, &renew)?.error_code == 0 && set_password(&mut staff, USER)? == 0);
        for claims in &guests {
            let mut guest = session(node, key, claims)?;
            ensure!(!sees_topics(&mut guest)?, "{claims} sees topics");
            let codes = [guest.call(2, &create)?.error_code, guest.call(2, &renew)?.error_code];
            ensure!(codes == [DELEGATION_TOKEN_REQUEST_NOT_ALLOWED; 2], "{claims}: {codes:?}");
            let codes = [set_password(&mut guest, USER)?, set_password(&mut guest, "another")?];
            ensure!(codes == [CLUSTER_AUTHORIZATION_FAILED, 0], "{claims}: {codes:?}");
            let registry = http_address(node, "the schema registry is served on")?;
            let bearer = format!("Bearer {}", token(key, claims)?);
            eventually("the schema registry denies it too", || {
                let (status, page) =
                    http::request(&registry, "DELETE", "/subjects/pay-in-value", &[("Authorization", &bearer)])?;
                ensure!(status == 403, "{claims}: {status} {page}");
                Ok(())
            })?;
        }
    }
    Ok(())
}

fn session(node: &Node, key: &SigningKey, claims: &Value) -> Result<Connection> {
    let mut connection = Connection::open(&address_for_users(node))?;
    log_in(&mut connection, &token(key, claims)?)?;
    Ok(connection)
}

fn sees_topics(connection: &mut Connection) -> Result<bool> {
    Ok(!connection.call(9, &MetadataRequest::default().with_topics(None))?.topics.is_empty())
}

fn set_password(connection: &mut Connection, user: &'static str) -> Result<i16> {
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(user.into())
        .with_mechanism(1)
        .with_iterations(4_096)
        .with_salt("salt".into())
        .with_salted_password(vec![1; 32].into());
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
    Ok(connection.call(0, &request)?.results[0].error_code)
}
