//! Reports this node's lasting failures and warnings to tools.

use host::troubles::Trouble;
use wire::own_fields::{self, NodeTrouble, NodeTroubles, TaggedFields};

/// The maximum number of failures of one kind that are reported. One cause often affects all partitions.
const OF_A_KIND: usize = 3;

/// Adds this node's lasting failures and warnings to the tagged fields of a response, if the request's tagged fields
/// ask for them. The caller must have checked that the client may describe the cluster.
pub fn answer(request: &TaggedFields, response: &mut TaggedFields) {
    if !own_fields::is_requested::<NodeTroubles>(request) {
        return;
    }
    let mut told = NodeTroubles {
        lacks_oauth_keys: Trouble::OAuthKeys.is_held(),
        keeps_lost_schemas: Trouble::SchemasLost.is_held(),
        ..Default::default()
    };
    let mut lasting = host::troubles::lasting();
    // Leave out failures of remote storage. The `RemoteLog` field of each partition reports them.
    lasting.retain(|failure| failure.kind != Trouble::Tier);
    for of_kind in lasting.chunk_by(|a, b| a.kind == b.kind) {
        let is_warning = of_kind.iter().all(|failure| failure.kind.is_warning());
        let troubles = if is_warning { &mut told.warnings } else { &mut told.troubles };
        troubles.extend(of_kind.iter().take(OF_A_KIND).map(|failure| NodeTrouble {
            what: format!("{} {:.500}", failure.kind.what(), failure.subject).trim_end().to_owned(),
            kind: failure.kind.name().to_owned(),
            subject: format!("{:.500}", failure.subject),
            cause: failure.cause.clone(),
            advice: failure.kind.advice().to_owned(),
            is_outage: failure.kind.is_outage(),
            duration_ms: failure.duration_ms as i64,
            ..Default::default()
        }));
        if let Some(last) = troubles.last_mut().filter(|_| of_kind.len() > OF_A_KIND) {
            last.what += " and others";
        }
    }
    own_fields::insert(response, &told);
}
