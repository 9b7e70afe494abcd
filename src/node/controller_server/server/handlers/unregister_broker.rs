//! UnregisterBroker v0: removes the registration of a broker (KIP-631).

use controller::{Event, Reply};
use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use model::NodeId;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::text_or_null;
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<UnregisterBrokerRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: UnregisterBrokerRequest,
    ) -> HandlerResponse<UnregisterBrokerResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Alter) {
            return UnregisterBrokerResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(text_or_null(error.message))
                .into();
        }
        let response = UnregisterBrokerResponse::default().with_error_message(None);
        match self.submit_for(context, Event::UnregisterBroker(NodeId(request.broker_id.0))).await {
            Ok(Reply::UnregisterBroker(Ok(()))) => response,
            Ok(Reply::UnregisterBroker(Err(error))) => {
                response.with_error_code(error.code.code()).with_error_message(text_or_null(error.message))
            }
            other => response.with_error_code(submit_error(context, &other).code.code()),
        }
        .into()
    }
}
