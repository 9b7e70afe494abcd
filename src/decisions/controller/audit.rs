//! Describes what a client's request has changed, and what was refused, for the audit log.
//!
//! The changes are derived from the records of the decision, so the log shows the values that were really replaced.

mod records;
mod refusals;

use metadata::{ConfigResource, Image, QuotaEntity, ResourceType};

use crate::{ApiError, Controller, Decision, Event, EventContext, Reply};

/// What has happened to one resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AuditedChange {
    /// The name of the resource, such as `topic orders`.
    pub resource: String,
    /// The values before, without secrets.
    pub old: String,
    /// The values after, without secrets.
    pub new: String,
    /// The error, if the change was refused.
    pub refusal: Option<ApiError>,
}

impl Controller {
    /// Processes an event, and adds a description of its changes to the reply.
    pub(crate) fn decide_audited(&mut self, image: &Image, context: EventContext, event: Event) -> Decision {
        let is_registration = matches!(event, Event::RegisterBroker(_));
        let mut decision = self.decide_event(image, context, event);
        // Leave a broker's registration out of the audit log. But a registration can settle the minimum ISR, or cause
        // configs to be set on topics that a rule protects (see `rules/pins.rs`), and those config changes are logged.
        let unlogged = if is_registration { decision.records.len() } else { 0 };
        self.adjust_min_isrs(image, &mut decision.records);
        self.pin_protected_topics(image, &mut decision.records);
        let mut changes = records::changes(image, &decision.records[unlogged..], &decision.reply);
        changes.extend(refusals::of(&decision.reply));
        Decision { reply: Reply::Audited { reply: Box::new(decision.reply), changes }, ..decision }
    }
}

impl Event {
    /// Names the resources that the request is about. They are logged if the outcome of the request is unknown.
    pub fn resources(&self) -> Vec<String> {
        /// The maximum number of names. A request may have far more entries than are worth logging.
        const MAX: usize = 1_000;
        let topic = |name: &str| format!("topic {name}");
        let names: &mut dyn Iterator<Item = String> = match self {
            Self::Limited(_, event) => return event.resources(),
            Self::CreateTopics(request) => &mut request.topics.iter().map(|it| topic(&it.name)),
            Self::CreatePartitions(request) => &mut request.topics.iter().map(|it| topic(&it.topic)),
            Self::DeleteTopics(request) => {
                &mut request.topics.iter().map(|it| topic(&it.name.clone().unwrap_or_else(|| it.id.to_string())))
            }
            Self::IncrementalAlterConfigs(request) => &mut request.resources.iter().map(|(it, _)| audited_name(it)),
            Self::AlterConfigs(request) => &mut request.resources.iter().map(|(it, _)| audited_name(it)),
            Self::AlterReassignments(request) => &mut request.topics.iter().map(|(name, _)| topic(name)),
            Self::ElectLeaders(crate::ElectLeaders { partitions: Some(topics), .. }) => {
                &mut topics.iter().map(|(name, _)| topic(name))
            }
            Self::AlterClientQuotas(request) => &mut request.alterations.iter().map(|it| quota_name(&it.entity)),
            Self::AlterScramCredentials(request) => {
                let deleted = request.deletions.iter().map(|it| &it.user);
                &mut deleted.chain(request.upsertions.iter().map(|it| &it.user)).map(|user| format!("user {user}"))
            }
            Self::CreateAcls(acls) => &mut acls.iter().map(|(_, acl)| format!("acl on {}", acl.resource_name)),
            Self::RegisterBroker(_) => return Vec::new(),
            Self::DeleteAcls(_) => return vec!["acl".to_owned()],
            Self::UnregisterBroker(id) => return vec![format!("broker {id}")],
            Self::UnregisterController { id, .. } => return vec![format!("controller {id}")],
            Self::CreateDelegationToken(_) | Self::RenewDelegationToken(_) | Self::ExpireDelegationToken(_) => {
                return vec!["token".to_owned()];
            }
            _ => return vec!["cluster".to_owned()],
        };
        names.take(MAX).collect()
    }

    /// Returns true if the request only asks whether a change would be accepted.
    pub fn is_validate_only(&self) -> bool {
        match self {
            Self::CreateTopics(request) => request.validate_only,
            Self::CreatePartitions(request) => request.validate_only,
            Self::IncrementalAlterConfigs(request) => request.validate_only,
            Self::AlterConfigs(request) => request.validate_only,
            Self::UpdateFeatures(request) => request.validate_only,
            Self::AlterClientQuotas(request) => request.validate_only,
            Self::Limited(_, event) => event.is_validate_only(),
            _ => false,
        }
    }
}

/// Returns the name that a resource with configs has in the audit log.
pub fn audited_name(resource: &ConfigResource) -> String {
    let name = &resource.name;
    match resource.kind {
        ResourceType::BROKER if name.is_empty() => "broker defaults".to_owned(),
        kind => format!("{} {name}", kind.name().to_lowercase().replace('_', " ")),
    }
}

fn quota_name(entity: &QuotaEntity) -> String {
    let mut name = "quota".to_owned();
    for (kind, part) in entity {
        name += &format!(" {kind}={}", part.as_deref().unwrap_or("(default)"));
    }
    name
}
