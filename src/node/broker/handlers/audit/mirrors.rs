//! The audit line for an order to a mirror, such as to pause it or to fail over.

use std::collections::BTreeSet;

use metadata::Image;
use mirroring::{Answer, Definition, Fields, Message, Order, Refusal, Subject, Tag};
use model::acl::{AclOperation, ResourceType};
use model::{ApiError, ErrorCode};
use requests::audit::Caller;
use wire::Context;

use crate::node::Node;

impl Node {
    /// Carries out the mirror command (an `Order`) in the tagged fields of a request. Compares the mirror before and
    /// after the command, and writes the differences to the audit log.
    pub(in crate::handlers) async fn answer_mirror_order(&self, context: &Context, fields: &Fields) -> Fields {
        let rights = self.authorization(context);
        // Hide nothing from a user who may alter the cluster. Such a user can grant itself any right, and must see
        // which topics a promotion opens.
        let sees_all = rights.cluster_or_resource(AclOperation::Alter);
        let may_see = |subject: &Subject| match subject {
            Subject::Mirror => true,
            Subject::Topic(name) => rights.lists(AclOperation::Describe, ResourceType::Topic, name),
            Subject::Group(id) => rights.lists(AclOperation::Describe, ResourceType::Group, id),
        };
        let before = self.published();
        let answer = self.mirrors.answer(fields, sees_all, &may_see).await;
        let Some(order) = Order::from_fields(fields) else { return answer };
        let Some(mirror) = changed_mirror(&order) else { return answer };
        let caller = caller(context);
        let resource = format!("mirror {mirror}");
        if let Some(Err(refusal)) = Result::<Answer, Refusal>::from_fields(&answer) {
            let code = ErrorCode::from_code(refusal.code).unwrap_or(ErrorCode::UnknownServerError);
            caller.refused(&resource, &ApiError::code(code));
            return answer;
        }
        let after = self.published();
        let old = facts(&before.image, mirror);
        let new = facts(&after.image, mirror);
        let has_new_definition =
            Definition::of(&before.image, mirror).ok() != Definition::of(&after.image, mirror).ok();
        if old != new || has_new_definition {
            caller.changed(&resource, &only_in(&old, &new), &only_in(&new, &old));
        }
        answer
    }
}

/// Refuses an order because its sender lacks `right` on the cluster. Writes a refused change to the audit log.
pub(in crate::handlers) fn refuse_mirror_order(context: &Context, fields: &Fields, right: AclOperation) -> Fields {
    let code = ErrorCode::ClusterAuthorizationFailed;
    if let Some(mirror) = Order::from_fields(fields).as_ref().and_then(changed_mirror) {
        caller(context).refused(&format!("mirror {mirror}"), &ApiError::code(code));
    }
    Err::<Answer, _>(Refusal::new(code, format!("this needs the right {right:?} on the cluster"))).to_fields()
}

fn caller(context: &Context) -> Caller {
    Caller::new("AlterMirror", context.session(), context.client_id())
}

/// Returns the mirror that an order may change.
fn changed_mirror(order: &Order) -> Option<&str> {
    match order {
        Order::Describe { .. }
        | Order::Rehearse { .. }
        | Order::Create { is_dry_run: true, .. }
        | Order::Refill { is_dry_run: true, .. } => None,
        Order::Create { mirror, .. }
        | Order::Refill { mirror, .. }
        | Order::Pause { mirror, .. }
        | Order::Resume { mirror, .. }
        | Order::Promote { mirror, .. }
        | Order::Failover { mirror, .. }
        | Order::Delete { mirror, .. } => Some(mirror),
    }
}

/// Returns the settings of a mirror without its login, and the states and ids of its topics.
fn facts(image: &Image, mirror: &str) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    if let Ok(definition) = Definition::of(image, mirror) {
        facts.insert(format!("{:?}", definition.settings));
        facts.insert(format!("State={}", definition.state.name()));
    }
    for (topic, tag) in Tag::all_of(image, mirror) {
        facts.insert(format!("topic.{}={},{}", topic.name, tag.state.name(), topic.id));
    }
    facts
}

fn only_in(these: &BTreeSet<String>, others: &BTreeSet<String>) -> String {
    Vec::from_iter(these.difference(others).map(String::as_str)).join(" ")
}
