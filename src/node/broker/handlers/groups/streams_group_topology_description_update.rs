//! StreamsGroupTopologyDescriptionUpdate v0: a member offers a description of its processors for storage (KIP-1331).
//!
//! Apache Kafka stores descriptions only through a Java plugin. Ottla behaves like a Kafka broker without such a
//! plugin: it never asks for a description, and refuses any that it receives.

use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use wire::messages::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest as Request, StreamsGroupTopologyDescriptionUpdateResponse as Response,
};
use wire::{Context, Handle, HandlerResponse};

use crate::groups::has_streams_groups;
use crate::node::Node;

const NO_PLUGIN: &str = "The broker has no streams group topology description plugin configured.";

impl Handle<Request> for Node {
    async fn handle(&self, context: &Context, request: Request) -> HandlerResponse<Response, FileSlice> {
        let (error, message) = if !has_streams_groups(&self.metadata) {
            (ErrorCode::UnsupportedVersion, None)
        } else if !self.authorization(context).group(AclOperation::Read, &request.group_id) {
            (ErrorCode::GroupAuthorizationFailed, None)
        } else {
            (ErrorCode::UnsupportedVersion, Some(NO_PLUGIN.to_owned()))
        };
        Response { error_code: error.code(), error_message: message, ..Default::default() }.into()
    }
}
