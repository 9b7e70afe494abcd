//! The response to DescribeUserScramCredentials v0 (KIP-554, `ScramImage.describe`).

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use kafka_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use metadata::Image;
use model::ErrorCode;
use model::acl::AclOperation;

use crate::Authorization;
use crate::text::text;

/// Builds the response of a broker or a controller.
pub fn describe_user_scram_credentials(
    rights: &Authorization,
    image: &Image,
    request: &DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if !rights.cluster(AclOperation::Describe) {
        let error = ErrorCode::ClusterAuthorizationFailed.code();
        let reject = |_| DescribeUserScramCredentialsResult::default().with_error_code(error).with_error_message(None);
        let results = request.users.iter().flatten().map(reject).collect();
        let response = DescribeUserScramCredentialsResponse::default().with_error_code(error);
        return response.with_error_message(None).with_results(results);
    }
    let mut credentials: BTreeMap<&str, Vec<CredentialInfo>> = BTreeMap::new();
    for ((mechanism, user), record) in image.scram.iter() {
        let info = CredentialInfo::default().with_mechanism(*mechanism).with_iterations(record.iterations);
        credentials.entry(user).or_default().push(info);
    }
    // Count how often the request names each user, to reject duplicates.
    let mut users: BTreeMap<String, usize> = BTreeMap::new();
    for user in request.users.iter().flatten() {
        *users.entry(user.name.to_string()).or_default() += 1;
    }
    if users.is_empty() {
        users.extend(credentials.keys().map(|user| ((*user).to_owned(), 1)));
    }
    let results = users.into_iter().map(|(user, count)| {
        let (error, message) = match (credentials.remove(&*user), count) {
            (Some(infos), 1) => {
                let result = DescribeUserScramCredentialsResult::default().with_user(text(user));
                return result.with_credential_infos(infos);
            }
            (None, 1) => (ErrorCode::ResourceNotFound, "Attempt to describe a user credential that does not exist"),
            _ => {
                let message = "Cannot describe SCRAM credentials for the same user twice in a single request";
                (ErrorCode::DuplicateResource, message)
            }
        };
        let result = DescribeUserScramCredentialsResult::default().with_error_code(error.code());
        result.with_error_message(Some(text(format!("{message}: {user}")))).with_user(text(user))
    });
    DescribeUserScramCredentialsResponse::default().with_results(results.collect())
}
