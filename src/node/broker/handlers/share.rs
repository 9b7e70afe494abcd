//! Share groups (KIP-932).

mod alter_share_group_offsets;
mod delete_share_group_offsets;
mod describe_share_group_offsets;
mod share_acknowledge;
mod share_fetch;
mod share_group_describe;
mod share_group_heartbeat;
mod share_group_state;
mod share_request;

use model::acl::AclOperation;
use model::{ApiError, ErrorCode};
use requests::Authorization;

use crate::node::Node;

impl Node {
    /// Runs the checks that come before a request about a share group reaches the group's coordinator.
    fn admit_share_admin(&self, rights: &Authorization, operation: AclOperation, group: &str) -> Result<(), ErrorCode> {
        if !crate::share::is_enabled(&self.metadata) {
            Err(ErrorCode::UnsupportedVersion)
        } else if !rights.group(operation, group) {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if model::java_trim(group).is_empty() {
            Err(ErrorCode::InvalidGroupId)
        } else {
            Ok(())
        }
    }
}

/// Returns the code and the message of an error. An error without a message gets Kafka's default message.
fn code_and_message(error: ApiError) -> (i16, Option<String>) {
    (error.code.code(), Some(error.message.unwrap_or_else(|| error.code.message().to_owned())))
}
