//! Handles a client's connection: authenticates the client, decodes request headers, and converts responses to the
//! types of the `net` crate.

use std::sync::Arc;

use bytes::Bytes;
use channels::{LoginSettings, principal_of_certificate};
use config::NodeConfig;
use model::SecurityProtocol;
use net::{PeerInfo, RequestOutcome, Response};
use tracing::error;
use wire::{Api, Chunk, Context, Header, InvalidRequest, Session};

use crate::authentication::Authenticator;
use crate::refusals::{self, Refusal};
use crate::write_order::WriteOrder;
use crate::{CredentialStore, FileSlice};

const MAX_CLIENT_ID_BYTES: usize = 100;

/// State of one connection.
pub struct Connection {
    /// The client's session, shared with the context of each request.
    session: Arc<Session>,
    /// Address and listener of the client.
    pub peer: PeerInfo,
    /// The index under which the most recent request is counted in the latency metrics. It is usually the request's API
    /// key; `None` if that request is not measured.
    pub metrics_slot: Option<usize>,
    /// The writes that later requests must wait for.
    pub writes: WriteOrder,
    /// True if the pending response to the most recent request may throttle the client.
    pub expects_throttle: bool,
    /// The state of the client's SASL authentication; `None` on listeners without SASL.
    authenticator: Option<Box<Authenticator>>,
    /// True if the client's certificate cannot be mapped to a principal.
    is_rejected: bool,
    /// The client id of the first request.
    client_id: Option<Box<str>>,
}

impl Connection {
    /// Creates the state of a new connection. `credential_store` is called only on SASL listeners.
    pub fn new(
        peer: PeerInfo,
        config: &Arc<NodeConfig>,
        logins: &LoginSettings,
        credential_store: impl FnOnce() -> Arc<dyn CredentialStore>,
    ) -> Self {
        let protocol = config.listeners.protocol(&peer.listener);
        let mut session = Session::new(peer.peer.ip(), peer.listener.clone(), protocol);
        session.port = peer.peer.port();
        let mut is_rejected = false;
        if let (SecurityProtocol::Ssl, Some(certificate)) = (protocol, &peer.certificate) {
            is_rejected = config.is_disputed(&peer.listener, config::Login::Certificate);
            match principal_of_certificate(&logins.mapper(config, &peer.listener), certificate) {
                Ok(name) => session.principal.name = name,
                Err(error) => {
                    refusals::note(Refusal::Login, &session, "", &error);
                    is_rejected = true;
                }
            }
        }
        let sasl = protocol.has_sasl().then(|| logins.sasl(config, &peer.listener));
        let authenticator =
            sasl.map(|sasl| Box::new(Authenticator::new(sasl, credential_store(), peer.closer.clone())));
        Self {
            session: Arc::new(session),
            peer,
            metrics_slot: None,
            writes: WriteOrder::default(),
            expects_throttle: false,
            authenticator,
            is_rejected,
            client_id: None,
        }
    }

    /// Handles authentication requests, and rejects requests that are not allowed before authentication. Returns `None`
    /// for all other requests.
    pub async fn authenticate(&mut self, frame: &Bytes) -> Option<RequestOutcome> {
        if self.is_rejected {
            return Some(RequestOutcome::Close);
        }
        let authenticator = self.authenticator.as_ref()?;
        let outcome = authenticator.handle(frame, &self.session).await?;
        if let Some(user) = authenticator.user() {
            self.session = Arc::new(Session {
                principal: model::KafkaPrincipal::user(user.name),
                groups: user.groups,
                is_token_authenticated: user.delegation_token.is_some(),
                ..Session::clone(&self.session)
            });
        }
        Some(outcome)
    }

    /// Returns the size limit in bytes of the next request during SASL authentication; `None` if the normal limit
    /// applies.
    pub fn request_max_bytes(&self) -> Option<i32> {
        self.authenticator.as_ref()?.request_max_bytes()
    }

    /// Returns the client's session.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// Returns how the client has logged in: its SASL mechanism, or `certificate`. Empty if it has not logged in.
    pub fn mechanism(&self) -> &'static str {
        match &self.authenticator {
            Some(authenticator) => authenticator.mechanism().map_or("", security::Mechanism::name),
            None if self.peer.certificate.is_some() => "certificate",
            None => "",
        }
    }

    /// Returns the client's session, for a caller that keeps it.
    pub fn shared_session(&self) -> Arc<Session> {
        self.session.clone()
    }

    /// Decodes a request's header. Returns `None` if it is invalid; the caller must then close the connection.
    pub fn decode_header(&mut self, apis: &[Api], frame: &mut Bytes) -> Option<Context> {
        let request = frame.clone();
        match Header::decode(apis, frame) {
            Ok(header) => {
                let mut context = Context::new(header, self.session.clone());
                if self.session.sync_waits.has_any() {
                    // Thousands of requests may queue up behind a sync, and the quotas keep a clone of each context.
                    context = context.without_frame();
                }
                self.client_id.get_or_insert_with(|| model::cut(context.client_id(), MAX_CLIENT_ID_BYTES).into());
                Some(context)
            }
            Err(error) => {
                refusals::of_header(&self.session, &request, &error);
                None
            }
        }
    }

    /// Converts a handler's outcome to the type that the `net` crate expects.
    pub fn finish(&self, outcome: Result<wire::EncodedResponse<FileSlice>, InvalidRequest>) -> RequestOutcome {
        match outcome {
            Ok(outcome) => to_net_outcome(outcome),
            Err(error) => {
                refusals::note(
                    Refusal::Malformed,
                    &self.session,
                    self.client_id.as_deref().unwrap_or_default(),
                    &error,
                );
                RequestOutcome::Close
            }
        }
    }
}

/// Marks a response as the last one, so that the connection is closed once the response is sent.
pub(crate) fn close_after(outcome: RequestOutcome) -> RequestOutcome {
    let last = |response| match response {
        Response::Chunks(chunks) => Response::Last(chunks),
        response => response,
    };
    match outcome {
        RequestOutcome::Ready(response) => RequestOutcome::Ready(last(response)),
        RequestOutcome::Later(later) => RequestOutcome::Later(Box::pin(async move { last(later.await) })),
        RequestOutcome::Close => RequestOutcome::Close,
    }
}

pub(crate) fn to_net_outcome(outcome: wire::EncodedResponse<FileSlice>) -> RequestOutcome {
    match outcome {
        wire::EncodedResponse::Ready(chunks) => RequestOutcome::Ready(Response::Chunks(to_net_chunks(chunks))),
        wire::EncodedResponse::Throttled(chunks, time) => {
            RequestOutcome::Ready(Response::Throttled(to_net_chunks(chunks), time))
        }
        wire::EncodedResponse::Nothing => RequestOutcome::Ready(Response::None),
        wire::EncodedResponse::Close => RequestOutcome::Close,
        wire::EncodedResponse::Unencodable(reason) => {
            log_unencodable(&reason);
            RequestOutcome::Close
        }
        wire::EncodedResponse::Later(mut later) => RequestOutcome::Later(Box::pin(async move {
            loop {
                match later.await {
                    wire::EncodedResponse::Ready(chunks) => return Response::Chunks(to_net_chunks(chunks)),
                    wire::EncodedResponse::Throttled(chunks, time) => {
                        return Response::Throttled(to_net_chunks(chunks), time);
                    }
                    wire::EncodedResponse::Nothing => return Response::None,
                    wire::EncodedResponse::Close => return Response::Close,
                    wire::EncodedResponse::Unencodable(reason) => {
                        log_unencodable(&reason);
                        return Response::Close;
                    }
                    wire::EncodedResponse::Later(next) => later = next,
                }
            }
        })),
    }
}

fn log_unencodable(reason: &str) {
    error!(reason, "closing a connection: a response cannot be encoded");
}

fn to_net_chunks(chunks: Vec<Chunk<FileSlice>>) -> Vec<net::Chunk> {
    let chunks = chunks.into_iter().filter_map(|chunk| match chunk {
        Chunk::Bytes(bytes) => Some(net::Chunk::Bytes(bytes)),
        // A slice without a file is empty, so `slice.file?` skips it.
        Chunk::Slice(FileSlice(slice)) => {
            Some(net::Chunk::File { file: slice.file?, position: slice.position, len: slice.len })
        }
    });
    chunks.collect()
}

#[cfg(test)]
mod tests {
    use config::{NodeConfig, preset};
    use model::KafkaPrincipal;
    use wire::ApiKey;

    use super::*;

    #[test]
    fn a_request_keeps_the_principal_with_which_it_arrived() {
        let peer = ([127, 0, 0, 1], 1).into();
        let peer = PeerInfo {
            listener: "PLAINTEXT".into(),
            peer,
            local: peer,
            certificate: None,
            number: 1,
            closer: net::Closer::default(),
            meter: Arc::default(),
        };
        let config = Arc::new(NodeConfig::from_settings(preset::single_node()).unwrap());
        let logins = LoginSettings::default();
        let mut connection = Connection::new(peer, &config, &logins, || unreachable!("only SASL needs the store"));
        let api = Api { key: ApiKey::ApiVersions, min: 0, max: 4, shape: &wire::request_shapes::ApiVersions };
        // The frame is an ApiVersions v0 request.
        let request = |connection: &mut Connection| {
            let mut frame = Bytes::from_static(&[0, 18, 0, 0, 0, 0, 0, 9, 0xff, 0xff]);
            connection.decode_header(&[api], &mut frame).unwrap()
        };
        let before = request(&mut connection);
        let alice = KafkaPrincipal::user("alice");
        connection.session = Arc::new(Session { principal: alice.clone(), ..Session::clone(&connection.session) });
        let after = request(&mut connection);
        assert_eq!(before.session().principal, KafkaPrincipal::anonymous());
        assert_eq!(after.session().principal, alice);
    }
}
