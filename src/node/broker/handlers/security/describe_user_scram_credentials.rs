//! DescribeUserScramCredentials v0 on the broker's listeners.

use kafka_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use requests::FileSlice;
use requests::describe_user_scram_credentials;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeUserScramCredentialsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeUserScramCredentialsRequest,
    ) -> HandlerResponse<DescribeUserScramCredentialsResponse, FileSlice> {
        let rights = self.authorization(context);
        describe_user_scram_credentials(&rights, &self.published().image, &request).into()
    }
}
