//! Requests on the controller's listener: Kafka's APIs, and the raft messages of other voters.

use std::sync::Arc;

use channels::JsonWebKeys;
use metadata::Image;
use net::{Frame, Listening, PeerInfo, Server};
use quorum::AppliedImage;
use requests::Connection;
use requests::CredentialStore;
use requests::{DelegationTokens, ScramLogins};
use tokio::sync::watch;
use tracing::debug;
use wire::voter_rpc;

use super::ControllerNode;
use super::apis::{APIS, dispatch};

/// Handles the requests that arrive on the controller's listeners.
pub struct ControllerService(Arc<ControllerNode>);

impl ControllerService {
    /// Starts to accept connections on the controller's listeners.
    pub fn serve(controller: Arc<ControllerNode>, listeners: Listening) -> Server {
        let server = listeners.serve(Arc::new(Self(controller.clone())));
        let memory = server.response_memory();
        controller.admission.watch(move || memory.excess_bytes() > 0);
        let listeners = &controller.config.listeners;
        if listeners.controller_names.iter().any(|name| listeners.protocol(name).has_sasl()) {
            host::task::spawn(close_revoked_logins(controller.scram_logins.clone(), controller.images.clone()));
        }
        server
    }
}

/// Closes the connections of deleted users and tokens, until the node stops applying metadata.
async fn close_revoked_logins(logins: Arc<ScramLogins>, mut images: watch::Receiver<AppliedImage>) {
    while images.changed().await.is_ok() {
        // Hold the borrow during the check. Otherwise a user that a newer image adds could log in meanwhile, and would
        // be taken for a deleted one.
        logins.close_revoked(&images.borrow_and_update().image);
    }
}

impl net::Service for ControllerService {
    type Connection = Connection;

    fn connected(&self, peer: PeerInfo) -> Connection {
        Connection::new(peer, &self.0.config, &self.0.logins, || self.0.clone())
    }

    fn callers(&self, _: &str) -> net::Callers {
        net::Callers::Peers
    }

    fn request_max_bytes(&self, connection: &Connection) -> Option<i32> {
        connection.request_max_bytes()
    }

    fn note_invalid_size(&self, connection: &Connection, received: &[u8], max_bytes: i32) {
        requests::refusals::of_size(connection, received, max_bytes);
    }

    fn may_abandon(&self, request: &[u8]) -> bool {
        requests::admission::may_abandon(request)
    }

    async fn request(&self, connection: &mut Connection, frame: Frame) -> net::RequestOutcome {
        let Frame { mut bytes, permit } = frame;
        if let Some(outcome) = connection.authenticate(&bytes).await {
            return outcome;
        }
        let peer = connection.peer.peer;
        if let (Some(quorum), Some((correlation_id, message))) = (&self.0.quorum, voter_rpc::decode_request(&bytes)) {
            if !self.0.is_voter_session(connection.session()) {
                return net::RequestOutcome::Close;
            }
            // Await the response here, so that Raft messages are processed in the order in which the voter sent them.
            return match quorum.serve(&message).await {
                Ok(response) => {
                    let frame = voter_rpc::encode_response(correlation_id, &response);
                    net::RequestOutcome::Ready(net::Response::Chunks(vec![net::Chunk::Bytes(frame)]))
                }
                Err(error) => {
                    debug!(%peer, %error, "closing a connection: a voter's message is invalid");
                    net::RequestOutcome::Close
                }
            };
        }
        let Some(context) = connection.decode_header(APIS, &mut bytes) else { return net::RequestOutcome::Close };
        let outcome = dispatch(&self.0, context, bytes).await;
        drop(permit);
        connection.finish(outcome)
    }
}

impl CredentialStore for ControllerNode {
    fn metadata(&self) -> Image {
        // If the voters log in to each other with SCRAM, use the stored credentials even before this node has caught
        // up. Without those logins it could never catch up.
        let mechanism = self.config.settings().get("sasl.mechanism.controller.protocol");
        let voters_use_scram = mechanism.is_some_and(|name| name.trim().starts_with("SCRAM-"));
        let image = if voters_use_scram { self.image() } else { self.trusted_image() };
        Image::clone(&image)
    }

    fn delegation_tokens(&self) -> &DelegationTokens {
        &self.tokens
    }

    fn json_web_keys(&self) -> &JsonWebKeys {
        &self.json_web_keys
    }

    fn scram_logins(&self) -> &Arc<ScramLogins> {
        &self.scram_logins
    }
}
