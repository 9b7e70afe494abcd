//! DescribeUserScramCredentials v0 on the controller's listeners.

use kafka_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use requests::{FileSlice, describe_user_scram_credentials};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<DescribeUserScramCredentialsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeUserScramCredentialsRequest,
    ) -> HandlerResponse<DescribeUserScramCredentialsResponse, FileSlice> {
        describe_user_scram_credentials(&self.authorization(context), &self.image(), &request).into()
    }
}
