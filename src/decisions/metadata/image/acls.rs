//! ACLs (`AclsImage`, `AclCache`).

use std::sync::Arc;

use model::Uuid;
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType};

use crate::Map;
use crate::records::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};

/// A sorted set of ACLs. The key includes the id because the log may contain one ACL under several ids.
type Sorted = Map<(Arc<Acl>, Uuid), ()>;

/// The ACLs of a cluster. Clones are cheap and share their entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Acls {
    records: Map<Uuid, Arc<AccessControlEntryRecord>>,
    /// The ACLs of `records`.
    sorted: Sorted,
    /// The same ACLs, by their principals.
    by_principal: Map<String, Sorted>,
}

impl Acls {
    /// Returns the ACL records, ordered by id.
    pub fn records(&self) -> impl Iterator<Item = &AccessControlEntryRecord> {
        self.records.values().map(|record| &**record)
    }

    /// Returns all ACLs with their ids, sorted as described on [`Acl`].
    pub fn iter(&self) -> impl Iterator<Item = (&Acl, Uuid)> {
        all_of(&self.sorted)
    }

    /// Returns the ACLs whose principal is written exactly like this.
    pub fn of_principal(&self, principal: &str) -> impl Iterator<Item = &Acl> {
        self.by_principal.get(principal).into_iter().flat_map(all_of).map(|(acl, _)| acl)
    }

    /// Returns the ACLs whose principals start with `prefix`, such as `Group:`.
    pub fn of_principal_type(&self, prefix: &'static str) -> impl Iterator<Item = &Acl> {
        let principals = self.by_principal.range(prefix.to_owned()..);
        let principals = principals.take_while(move |(principal, _)| principal.starts_with(prefix));
        principals.flat_map(|(_, acls)| all_of(acls)).map(|(acl, _)| acl)
    }

    /// Returns the ACLs that may match a filter, in the order of [`Self::iter`]. If the filter names a principal or a
    /// resource, the ACLs of others are left out. The caller must still apply the filter.
    pub fn candidates<'a>(&'a self, filter: &'a AclFilter) -> Box<dyn Iterator<Item = (&'a Acl, Uuid)> + 'a> {
        let acls = match &filter.principal {
            Some(principal) => self.by_principal.get(principal),
            None => Some(&self.sorted),
        };
        let Some(acls) = acls else { return Box::new(std::iter::empty()) };
        match &filter.resource_name {
            // A filter of the type MATCH also finds the ACLs for other names: for prefixes, and for `*`.
            Some(name) if filter.pattern_type != PatternType::Match => {
                let types = match filter.resource_type {
                    ResourceType::Any => ResourceType::ALL,
                    _ => std::slice::from_ref(&filter.resource_type),
                };
                Box::new(types.iter().flat_map(move |resource_type| of_resource(acls, *resource_type, name)))
            }
            _ => Box::new(all_of(acls)),
        }
    }

    /// Returns the ACLs in ascending order, starting with the first that has this resource pattern or sorts after it.
    pub fn starting_at(
        &self,
        resource_type: ResourceType,
        name: &str,
        pattern_type: PatternType,
    ) -> impl Iterator<Item = &Acl> + use<'_> {
        starting_at(&self.sorted, lowest_acl(resource_type, name, pattern_type)).map(|(acl, _)| acl)
    }

    /// Returns true if this exact ACL exists.
    pub fn contains(&self, acl: &Acl) -> bool {
        starting_at(&self.sorted, acl.clone()).next().is_some_and(|(found, _)| found == acl)
    }

    /// Returns true if there is an ACL with this id.
    pub fn has_id(&self, id: Uuid) -> bool {
        self.records.contains_key(&id)
    }

    pub(super) fn replay(&mut self, record: &AccessControlEntryRecord) {
        self.remove(record.id);
        let key = (Arc::new(to_acl(record)), record.id);
        let mut of_principal = self.by_principal.get(&record.principal).cloned().unwrap_or_default();
        of_principal.insert_mut(key.clone(), ());
        self.by_principal.insert_mut(record.principal.clone(), of_principal);
        self.sorted.insert_mut(key, ());
        self.records.insert_mut(record.id, Arc::new(record.clone()));
    }

    pub(super) fn replay_remove(&mut self, record: &RemoveAccessControlEntryRecord) {
        self.remove(record.id);
    }

    fn remove(&mut self, id: Uuid) {
        let Some(record) = self.records.get(&id) else { return };
        let key = (Arc::new(to_acl(record)), id);
        if let Some(of_principal) = self.by_principal.get_mut(&record.principal) {
            of_principal.remove_mut(&key);
            if of_principal.is_empty() {
                self.by_principal.remove_mut(&record.principal);
            }
        }
        self.sorted.remove_mut(&key);
        self.records.remove_mut(&id);
    }
}

fn all_of(acls: &Sorted) -> impl Iterator<Item = (&Acl, Uuid)> {
    acls.keys().map(|(acl, id)| (&**acl, *id))
}

fn starting_at(acls: &Sorted, first: Acl) -> impl Iterator<Item = (&Acl, Uuid)> {
    acls.range((Arc::new(first), Uuid::ZERO)..).map(|((acl, id), ())| (&**acl, *id))
}

/// Returns the ACLs with exactly this resource type and name.
fn of_resource<'a>(
    acls: &'a Sorted,
    resource_type: ResourceType,
    name: &'a str,
) -> impl Iterator<Item = (&'a Acl, Uuid)> {
    let from_first = starting_at(acls, lowest_acl(resource_type, name, PatternType::Unknown));
    from_first.take_while(move |(acl, _)| acl.resource_type == resource_type && acl.resource_name == name)
}

/// Returns a search key that no ACL with this resource pattern sorts before.
fn lowest_acl(resource_type: ResourceType, name: &str, pattern_type: PatternType) -> Acl {
    Acl {
        resource_type,
        resource_name: name.to_owned(),
        pattern_type,
        principal: String::new(),
        host: String::new(),
        operation: AclOperation::Unknown,
        permission_type: AclPermissionType::Unknown,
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

#[cfg(test)]
mod tests {
    use seed::Dice;

    use super::*;

    const NAMES: &[&str] = &["", "*", "a", "ab", "b"];
    const PRINCIPALS: &[&str] = &["Group", "Group:", "Group:a", "Groups:a", "User:*", "User:a"];

    fn any<T: Copy>(dice: &mut Dice, all: &[T]) -> T {
        all[dice.below(all.len() as u64) as usize]
    }

    #[test]
    fn the_indexes_find_what_a_search_of_all_acls_finds() {
        let dice = &mut Dice::seeded();
        let mut acls = Acls::default();
        for _ in 0..1_000 {
            let id = Uuid::from_bytes([dice.below(100) as u8; 16]);
            let pattern = lowest_acl(any(dice, ResourceType::ALL), any(dice, NAMES), any(dice, PatternType::ALL));
            let acl = Acl { principal: any(dice, PRINCIPALS).to_owned(), ..pattern };
            match dice.below(3) {
                0 => acls.remove(id),
                _ => acls.replay(&AccessControlEntryRecord::new(id, acl)),
            }

            let filter = AclFilter {
                resource_type: any(dice, ResourceType::ALL),
                resource_name: (dice.below(4) > 0).then(|| any(dice, NAMES).to_owned()),
                pattern_type: any(dice, PatternType::ALL),
                principal: (dice.below(2) > 0).then(|| any(dice, PRINCIPALS).to_owned()),
                host: None,
                operation: AclOperation::Any,
                permission_type: AclPermissionType::Any,
            };
            let matches = |(acl, _): &(&Acl, Uuid)| filter.matches(acl);
            assert!(acls.candidates(&filter).filter(matches).eq(acls.iter().filter(matches)), "{filter:?}");

            let of = |principal: &'static str| acls.iter().map(|it| it.0).filter(move |acl| acl.principal == principal);
            assert!(acls.of_principal("User:a").eq(of("User:a")));
            assert!(acls.of_principal_type("Group:").eq(of("Group:").chain(of("Group:a"))));
        }
        for id in 0..100 {
            acls.remove(Uuid::from_bytes([id; 16]));
        }
        assert_eq!(acls, Acls::default());
    }
}
