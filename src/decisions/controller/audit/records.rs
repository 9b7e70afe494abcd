//! Turns the records of a decision into old and new values, by resource.

use std::collections::BTreeMap;

use metadata::records::{AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord};
use metadata::{ConfigResource, Image, QuotaEntity, Record, ResourceType, Topic};
use model::acl::{self, Acl, AclOperation, AclPermissionType, PatternType};
use model::{NodeId, PartitionIndex, TopicId};
use sorting::Collect as _;

use super::{AuditedChange, audited_name, quota_name};
use crate::Reply;
use crate::rules::Size;

pub(super) fn changes(before: &Image, records: &[Record], reply: &Reply) -> Vec<AuditedChange> {
    let mut after = before.clone();
    records.iter().for_each(|record| after.replay(record));
    let mut changes = Changes { before, after: &after, by_resource: BTreeMap::new(), acls: Vec::new() };
    // Do not log the partitions that lose an unregistered broker. Those changes are only a consequence, and there may
    // be many.
    let removes_broker = records.iter().any(|record| matches!(record, Record::UnregisterBroker(_)));
    for record in records {
        if !(removes_broker && matches!(record, Record::PartitionChange(_))) {
            changes.add(record);
        }
    }
    // Take deleted ACLs from the reply, because the record of a deletion has only the id.
    if let Reply::DeleteAcls(Ok(filters)) = reply {
        for acl in filters.iter().flatten().flatten() {
            changes.acls.push(AuditedChange { resource: acl_name(acl), old: acl_text(acl), ..Default::default() });
        }
    }
    changes.by_resource.into_values().chain(changes.acls).collect()
}

struct Changes<'a> {
    before: &'a Image,
    after: &'a Image,
    by_resource: BTreeMap<String, AuditedChange>,
    acls: Vec<AuditedChange>,
}

impl Changes<'_> {
    fn add(&mut self, record: &Record) {
        match record {
            Record::Topic(record) => self.add_topic(record.topic_id),
            Record::RemoveTopic(record) => self.add_topic(record.topic_id),
            Record::Partition(record) => self.add_topic(record.topic_id),
            Record::PartitionChange(record) => self.add_partition(record.topic_id, record.partition_id),
            Record::Config(record) => self.add_config(record),
            Record::ClientQuota(record) => self.add_quota(record),
            Record::AccessControlEntry(record) => {
                let acl = to_acl(record);
                self.acls.push(AuditedChange { resource: acl_name(&acl), new: acl_text(&acl), ..Default::default() });
            }
            Record::UserScramCredential(record) => self.add_credential(&record.name, record.mechanism),
            Record::RemoveUserScramCredential(record) => self.add_credential(&record.name, record.mechanism),
            Record::DelegationToken(record) => self.add_token(&record.token_id),
            Record::RemoveDelegationToken(record) => self.add_token(&record.token_id),
            Record::FeatureLevel(record) => {
                let level = |image: &Image| Some(format!("level={}", image.feature(&record.name)));
                self.compare(format!("feature {}", record.name), level);
            }
            Record::UnregisterBroker(record) => self.add_unregistered("broker", record.broker_id),
            Record::UnregisterController(record) => self.add_unregistered("controller", record.controller_id),
            _ => {}
        }
    }

    /// Calls `describe` on the images before and after the decision, and adds the results to the resource's old and new
    /// values.
    fn compare(&mut self, resource: String, describe: impl Fn(&Image) -> Option<String>) {
        let new_change = AuditedChange { resource: resource.clone(), ..Default::default() };
        let change = self.by_resource.entry(resource).or_insert(new_change);
        for (values, image) in [(&mut change.old, self.before), (&mut change.new, self.after)] {
            let Some(value) = describe(image) else { continue };
            if !values.is_empty() {
                values.push(' ');
            }
            values.push_str(&value);
        }
    }

    fn add_topic(&mut self, id: TopicId) {
        let Some(topic) = self.before.topic_by_id(id).or(self.after.topic_by_id(id)) else { return };
        let resource = format!("topic {}", topic.name);
        if self.by_resource.contains_key(&resource) {
            return;
        }
        self.compare(resource, |image| Some(topic_text(image, image.topic_by_id(id)?)));
    }

    fn add_partition(&mut self, id: TopicId, index: PartitionIndex) {
        let Some(topic) = self.after.topic_by_id(id) else { return };
        let resource = format!("partition {}-{index}", topic.name);
        if self.by_resource.contains_key(&resource) {
            return;
        }
        self.compare(resource, |image| {
            let partition = image.topic_by_id(id)?.partitions.get(&index)?;
            let mut text = format!("leader={} replicas={}", partition.leader, joined(&partition.replicas));
            if partition.is_reassigning() {
                text += &format!(" adding={}", joined(&partition.adding_replicas));
                text += &format!(" removing={}", joined(&partition.removing_replicas));
            }
            Some(text)
        });
    }

    fn add_config(&mut self, record: &ConfigRecord) {
        let resource = ConfigResource::new(ResourceType(record.resource_type), record.resource_name.clone());
        let is_of_new_topic = resource.kind == ResourceType::TOPIC && self.before.topic(&resource.name).is_none();
        if is_of_new_topic {
            return;
        }
        let key = &record.name;
        let is_secret = resource.kind == ResourceType::BROKER && config::is_secret_broker_config(key);
        self.compare(audited_name(&resource), |image| {
            let value = match image.config(&resource).and_then(|configs| configs.get(key)) {
                None => "(unset)",
                Some(_) if is_secret => "(secret)",
                Some(value) => value,
            };
            Some(format!("{key}={value}"))
        });
    }

    fn add_quota(&mut self, record: &ClientQuotaRecord) {
        let parts = record.entity.iter().map(|part| (part.entity_type.clone(), part.entity_name.clone()));
        let entity: QuotaEntity = parts.collect_map();
        let key = &record.key;
        self.compare(quota_name(&entity), |image| match image.client_quotas.get(&entity).and_then(|it| it.get(key)) {
            Some(value) => Some(format!("{key}={value}")),
            None => Some(format!("{key}=(unset)")),
        });
    }

    fn add_credential(&mut self, user: &str, mechanism: i8) {
        let name = if mechanism == 1 { "SCRAM-SHA-256" } else { "SCRAM-SHA-512" };
        self.compare(format!("user {user}"), |image| {
            let credential = image.scram.get(&(mechanism, user.to_owned()))?;
            Some(format!("{name}=(secret) iterations={}", credential.iterations))
        });
    }

    fn add_token(&mut self, id: &str) {
        self.compare(format!("token {id}"), |image| {
            let token = image.delegation_tokens.get(id)?;
            Some(format!("owner={} expires={}", token.owner, token.expiration_timestamp))
        });
    }

    fn add_unregistered(&mut self, role: &str, id: NodeId) {
        let resource = format!("{role} {id}");
        let change = AuditedChange { resource: resource.clone(), old: "registered".to_owned(), ..Default::default() };
        self.by_resource.insert(resource, change);
    }
}

fn topic_text(image: &Image, topic: &Topic) -> String {
    let Size { partitions, replicas } = Size::of(topic);
    let mut text = format!("id={} partitions={partitions} replicas={replicas}", topic.id);
    for (key, value) in image.config(&ConfigResource::topic(&topic.name)).into_iter().flatten() {
        text += &format!(" {key}={value}");
    }
    text
}

fn to_acl(record: &AccessControlEntryRecord) -> Acl {
    Acl {
        resource_type: acl::ResourceType::from_code(record.resource_type),
        resource_name: record.resource_name.clone(),
        pattern_type: PatternType::from_code(record.pattern_type),
        principal: record.principal.clone(),
        host: record.host.clone(),
        operation: AclOperation::from_code(record.operation),
        permission_type: AclPermissionType::from_code(record.permission_type),
    }
}

fn acl_name(acl: &Acl) -> String {
    format!("acl {} {}", acl.resource_type.name().to_lowercase(), acl.resource_name)
}

fn acl_text(acl: &Acl) -> String {
    format!(
        "permission={} operation={} pattern={} principal={} host={}",
        acl.permission_type.name(),
        acl.operation.name(),
        acl.pattern_type.name(),
        acl.principal,
        acl.host
    )
}

fn joined(ids: &[NodeId]) -> String {
    Vec::from_iter(ids.iter().map(NodeId::to_string)).join(",")
}
