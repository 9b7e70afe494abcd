//! ACLs (`AclsImage`, `AclCache`).

use std::sync::Arc;

use model::Uuid;
use model::acl::{Acl, AclOperation, AclPermissionType, PatternType, ResourceType};

use crate::Map;
use crate::records::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};

/// The ACLs of a cluster. Clones are cheap and share their entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Acls {
    records: Map<Uuid, Arc<AccessControlEntryRecord>>,
    /// The ACLs of `records`, sorted. The key includes the id because the log may contain one ACL under several ids.
    sorted: Map<(Acl, Uuid), ()>,
}

impl Acls {
    /// Returns the ACL records, ordered by id.
    pub fn records(&self) -> impl Iterator<Item = &AccessControlEntryRecord> {
        self.records.values().map(|record| &**record)
    }

    /// Returns all ACLs with their ids, sorted as described on [`Acl`].
    pub fn iter(&self) -> impl Iterator<Item = (&Acl, Uuid)> {
        self.sorted.keys().map(|(acl, id)| (acl, *id))
    }

    /// Returns the ACLs that sort at or after `first`, in ascending order.
    pub fn starting_at(&self, first: Acl) -> impl Iterator<Item = &Acl> {
        self.sorted.range((first, Uuid::ZERO)..).map(|((acl, _), ())| acl)
    }

    /// Returns true if this exact ACL exists.
    pub fn contains(&self, acl: &Acl) -> bool {
        self.starting_at(acl.clone()).next() == Some(acl)
    }

    /// Returns true if there is an ACL with this id.
    pub fn has_id(&self, id: Uuid) -> bool {
        self.records.contains_key(&id)
    }

    pub(super) fn replay(&mut self, record: &AccessControlEntryRecord) {
        self.remove(record.id);
        self.sorted.insert_mut((to_acl(record), record.id), ());
        self.records.insert_mut(record.id, Arc::new(record.clone()));
    }

    pub(super) fn replay_remove(&mut self, record: &RemoveAccessControlEntryRecord) {
        self.remove(record.id);
    }

    fn remove(&mut self, id: Uuid) {
        if let Some(record) = self.records.get(&id) {
            self.sorted.remove_mut(&(to_acl(record), id));
            self.records.remove_mut(&id);
        }
    }
}

fn to_acl(record: &AccessControlEntryRecord) -> Acl {
    Acl {
        resource_type: ResourceType::from_code(record.resource_type),
        resource_name: record.resource_name.clone(),
        pattern_type: PatternType::from_code(record.pattern_type),
        principal: record.principal.clone(),
        host: record.host.clone(),
        operation: AclOperation::from_code(record.operation),
        permission_type: AclPermissionType::from_code(record.permission_type),
    }
}

impl AccessControlEntryRecord {
    /// Returns the record that adds an ACL with this id.
    pub fn new(id: Uuid, acl: Acl) -> Self {
        Self {
            id,
            resource_type: acl.resource_type.code(),
            resource_name: acl.resource_name,
            pattern_type: acl.pattern_type.code(),
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation.code(),
            permission_type: acl.permission_type.code(),
            ..Self::default()
        }
    }
}
