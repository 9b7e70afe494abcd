//! Asks a peer whether it is the node that the caller expects to find at that address (KIP-1242).

use bytes::Bytes;
use model::{ErrorCode, NodeId};

use super::{PeerVersions, encode_request};
use crate::ApiKey;
use crate::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use crate::own_fields::{self, IdentityCheck};

/// The first version of ApiVersions that names a cluster and a node.
const VERSION: i16 = 5;

/// Whether a peer is the expected node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    /// It has the expected ids.
    Confirmed,
    /// It is another node, or belongs to another cluster.
    Wrong,
    /// It does not say.
    Unknown,
}

impl Identity {
    /// Returns true if a peer understands [`Identity::request`].
    pub fn can_be_asked(peer: &PeerVersions) -> bool {
        peer.serves(ApiKey::ApiVersions as i16, VERSION)
    }

    /// Returns an ApiVersions request that names the expected cluster and node. On a listener with SASL, send the
    /// request after the login.
    pub fn request(cluster_id: &str, node_id: NodeId) -> ApiVersionsRequest {
        let mut request = ApiVersionsRequest {
            client_software_name: "ottla".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: Some(cluster_id.to_owned()),
            node_id,
            ..Default::default()
        };
        own_fields::insert_tag(&mut request.unknown_tags, &IdentityCheck::default());
        request
    }

    /// Reads the response to [`Identity::request`].
    pub fn of(response: &ApiVersionsResponse) -> Self {
        // A controller that does not know Ottla's `IdentityCheck` field does not check the cluster id and node id, so a
        // response without an error proves nothing. A broker checks them even without that field. We recognize a broker
        // by its support for Produce.
        let is_broker = response.api_keys.iter().any(|api| api.api_key == ApiKey::Produce as i16);
        let has_compared = is_broker || own_fields::get_tag::<IdentityCheck>(&response.unknown_tags).is_some();
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::RebootstrapRequired) => Self::Wrong,
            Some(ErrorCode::None) if has_compared => Self::Confirmed,
            _ => Self::Unknown,
        }
    }

    /// Returns [`Identity::request`] encoded as the first frame of a connection. A peer that is too old for this
    /// version responds with UNSUPPORTED_VERSION.
    ///
    /// # Errors
    /// An id is too long.
    pub fn first_frame(cluster_id: &str, node_id: NodeId, client_id: &str) -> Result<Bytes, String> {
        encode_request(&Self::request(cluster_id, node_id), VERSION, 0, client_id)
    }

    /// Returns true if the bytes received after [`Identity::first_frame`] mean [`Identity::Wrong`]. The response need
    /// not be decoded, because in every version its error code directly follows the length and the correlation id.
    pub fn is_denied_in(received: &[u8]) -> bool {
        received.get(8..10) == Some(&ErrorCode::RebootstrapRequired.code().to_be_bytes()[..])
    }
}
