//! The pages by their paths.

use bytes::Bytes;

use crate::failure::Failure;
use crate::layout::View;
use crate::visit::Visit;
use crate::{
    access, actions, audit, changes, clients, configs, controllers, groups, mirrors, overview, quotas, records,
    replication, rules, schemas, topic, topics, transactions, users,
};

/// What a path returns.
pub enum Content {
    View(Box<View>),
    /// A file to download. Its name has only characters that a topic name may have.
    File {
        name: String,
        body: Bytes,
    },
}

/// Returns the content at the requested path; `None` if the path is unknown.
pub async fn content(visit: &mut Visit<'_>) -> Option<Result<Content, Failure>> {
    let view = match visit.request.path.as_str() {
        "/" => overview::page(visit).await,
        "/topics" => topics::list(visit).await,
        "/topic" => topic::page(visit).await,
        "/records" => records::list(visit).await,
        "/tail" => records::live::page(visit).await,
        "/record" => records::one::page(visit).await,
        "/value" => return Some(records::one::value(visit).await),
        "/export" => return Some(records::export::page(visit).await),
        "/schemas" => schemas::list(visit).await,
        "/schema" => schemas::subject::page(visit).await,
        "/groups" => groups::list(visit).await,
        "/group" => groups::page(visit).await,
        "/transactions" => transactions::page(visit).await,
        "/clients" => clients::page(visit).await,
        "/replication" => replication::page(visit).await,
        "/mirrors" => mirrors::list(visit).await,
        "/mirror" => mirrors::page(visit).await,
        "/changes" => changes::list(visit).await,
        "/controllers" => controllers::page(visit).await,
        "/configs" => configs::page(visit).await,
        "/access" => access::page(visit).await,
        "/users" => users::list(visit).await,
        "/rules" => rules::list(visit).await,
        "/audit" => audit::list(visit).await,
        "/quotas" => quotas::list(visit).await,
        _ => Box::pin(actions::page(visit)).await?,
    };
    Some(view.map(|view| Content::View(Box::new(view))))
}
