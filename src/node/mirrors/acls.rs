//! Copies the source's ACLs to this cluster. No ACL is ever removed here, because an operator may take away the
//! producers' rights at the source before moving them to this cluster.
//!
//! An operator may also stop producers at the source with a denial. Such a *fence* looks like any other denial, and
//! copying it would block the producers here too. So a denial of Write is copied only if it takes no right away here:
//! either its topic has just been created, or its principal is not yet allowed to write. Any other denial of Write is
//! reported to the operator.

use std::collections::BTreeSet;

use client::ClientError;
use client::admin::acls;
use client::cluster::Cluster;
use metadata::Image;
use mirroring::{AclChoice, AclScope, AclTopics, Filter, Notice, State, Subject, Tag};
use model::InternalTopic;
use model::acl::{Acl, AclOperation, AclPermissionType, PatternType, ResourceType};
use sorting::{Collect as _, Order as _};

use crate::source::Listing;
use crate::{Mirror, Result, TIMEOUT, refused};

const CHUNK: usize = 1_000;
/// The maximum number of ACLs that a description of the mirror names.
const MAX_DESCRIBED: usize = 50;

pub async fn all_of(cluster: &mut Cluster) -> Result<Vec<Acl>> {
    match acls::describe(cluster, &[acls::ANY]).await.and_then(client::admin::Listing::complete) {
        Err(ClientError::Kafka { code, .. }) => {
            let message = "listing ACLs needs an authorizer, and the right Describe on the cluster";
            Err(ClientError::Kafka { code, message: Some(message.to_owned()) })
        }
        result => result,
    }
}

fn is_on(acl: &Acl, kind: ResourceType) -> bool {
    acl.resource_type == kind
}

fn covers(acl: &Acl, name: &str) -> bool {
    let pattern = acl.resource_name.as_str();
    if acl.pattern_type == PatternType::Prefixed {
        return name.starts_with(pattern);
    }
    pattern == "*" || pattern == name
}

fn is_about_writing(acl: &Acl, permission: AclPermissionType) -> bool {
    let writes = acl.operation == AclOperation::Write || acl.operation == AclOperation::All;
    writes && acl.permission_type == permission && !is_on(acl, ResourceType::Group)
}

/// Returns true if `denial` would stop a producer that one of the `present` ACLs allows to write.
fn may_be_fence(denial: &Acl, present: &[Acl]) -> bool {
    // A denial of all operations is always copied at once, because it also keeps records from being read here.
    if denial.operation != AclOperation::Write || !is_about_writing(denial, AclPermissionType::Deny) {
        return false;
    }
    present.iter().any(|acl| is_about_writing(acl, AclPermissionType::Allow) && overlaps(acl, denial))
}

/// Returns true if both ACLs apply to some principal on some resource. Their operations and hosts are not compared.
fn overlaps(one: &Acl, other: &Acl) -> bool {
    let is_everyone = |acl: &Acl| acl.principal.as_str() == "User:*";
    let shares_principal = one.principal == other.principal || is_everyone(one) || is_everyone(other);
    let shares_name = covers(one, &other.resource_name) || covers(other, &one.resource_name);
    one.resource_type == other.resource_type && shares_principal && shares_name
}

/// Returns true if `acl` must not be copied, because one of the `uncopied_denials` limits it at the source. For
/// example, the source allows everybody to read the subject `hr.Salary`, but denies one user the prefix `hr.`. Copying
/// only the allowance would let that user in.
///
/// An allowance on a topic that is being copied is never held back, because the topic's applications need it.
fn lacks_its_denial(acl: &Acl, topics: &AclTopics<'_>, uncopied_denials: &[&Acl]) -> bool {
    if is_denial(acl) || !is_on(acl, ResourceType::Topic) || topics.covers_running_copy(scope(acl)) {
        return false;
    }
    uncopied_denials.iter().any(|denial| overlaps(acl, denial))
}

fn notice(acl: &Acl, text: String) -> Notice {
    let name = acl.resource_name.clone();
    let subject = if is_on(acl, ResourceType::Topic) {
        Subject::Topic(name)
    } else if is_on(acl, ResourceType::Group) {
        Subject::Group(name)
    } else {
        Subject::Mirror
    };
    Notice { subject, text }
}

fn is_denial(acl: &Acl) -> bool {
    acl.permission_type == AclPermissionType::Deny
}

fn scope(acl: &Acl) -> AclScope<'_> {
    if acl.pattern_type == PatternType::Prefixed {
        return AclScope::Prefixed(&acl.resource_name);
    }
    AclScope::Literal(&acl.resource_name)
}

/// Describes an ACL on topics that is not copied.
fn uncopied(acl: &Acl, reason: &str) -> Notice {
    let verb = if is_denial(acl) { "denies" } else { "allows" };
    let host = if acl.host.as_str() == "*" { String::new() } else { format!(" at {}", acl.host) };
    let operation = acl.operation;
    let names = match scope(acl) {
        AclScope::Literal(name) => name.to_owned(),
        AclScope::Prefixed(prefix) => format!("the prefix {prefix}"),
    };
    let rule = format!("the source {verb} {}{host} the right {operation:?} on {names}", acl.principal);
    notice(acl, format!("{rule}; that is not copied, because {reason}: `ottla acl add` adds it if it is needed here"))
}

/// How the ACLs of the two clusters differ after one pass of [`Mirror::copy_acls`].
#[derive(Default)]
pub struct Differences {
    /// The denials that were not copied, and may matter here.
    uncopied_denials: BTreeSet<Notice>,
    /// The ACLs that allow something, were not copied, and may matter here.
    uncopied_allowances: BTreeSet<Notice>,
    /// The ACLs that only this cluster has, and the denials that stop producers here.
    pub others: BTreeSet<Notice>,
    /// True if the pass has created ACLs, or would have if it were not a dry run.
    pub were_missing: bool,
}

impl Differences {
    fn add_uncopied(&mut self, acl: &Acl, warning: Notice) {
        let warnings = if is_denial(acl) { &mut self.uncopied_denials } else { &mut self.uncopied_allowances };
        warnings.insert(warning);
    }

    /// Returns a warning for each ACL that was not copied, and may matter here. The denials come first: a missing right
    /// is soon noticed, but a missing denial is not.
    pub fn uncopied(&self) -> impl Iterator<Item = Notice> {
        self.uncopied_denials.iter().chain(&self.uncopied_allowances).cloned()
    }

    /// Returns as many warnings of [`Self::uncopied`] as a description of the mirror has room for.
    pub fn first_uncopied(&self) -> Vec<Notice> {
        let mut first = Vec::from_iter(self.uncopied().take(MAX_DESCRIBED));
        let more = self.uncopied_denials.len() + self.uncopied_allowances.len() - first.len();
        if more > 0 {
            let text = format!("{more} more ACLs are not copied: `ottla mirror promote --dry-run` lists all of them");
            first.push(Notice::general(text));
        }
        first
    }
}

impl Mirror {
    /// Copies the ACLs on topics that [`AclTopics`] chooses, those that cover a selected group, and all ACLs of
    /// transactional ids. `listing` has all topics of the source, and `new_topics` are the topics that were created
    /// here since the last pass.
    pub(crate) async fn copy_acls(
        &self,
        source: &mut Cluster,
        here: &mut Cluster,
        listing: &Listing,
        new_topics: &BTreeSet<String>,
        is_dry_run: bool,
    ) -> Result<Differences> {
        let mut differences = Differences::default();
        if !self.definition.settings.copies_acls {
            return Ok(differences);
        }
        let there = all_of(source).await?;
        let present = all_of(here).await?;
        let groups = self.groups(source).await?;
        let subjects = self.copied_subjects().await;
        let published = self.all.metadata.published();
        let group_filter = self.definition.settings.groups.filter().map_err(refused)?;
        let topic_filter = self.definition.settings.topics.filter().map_err(refused)?;
        let mut topics = self.acl_topics(&published.image, listing, &topic_filter);
        for subject in &subjects {
            topics.add_subject(subject);
        }
        let choose = |acl: &Acl| {
            if is_on(acl, ResourceType::Topic) {
                return topics.choose(scope(acl), is_denial(acl));
            }
            let is_selected = if is_on(acl, ResourceType::Group) {
                group_filter.takes(&acl.resource_name) || groups.iter().any(|group| covers(acl, &group.name))
            } else {
                is_on(acl, ResourceType::TransactionalId)
            };
            if is_selected { AclChoice::Copy } else { AclChoice::Ignore }
        };
        let mut running = Tag::all_of(&published.image, &self.name);
        running.retain(|(_, tag)| tag.state == State::Mirroring);
        let is_for_new_topics = |acl: &Acl| {
            let covered = Vec::from_iter(running.iter().filter(|(topic, _)| covers(acl, &topic.name)));
            let are_all_new = covered.iter().all(|(topic, _)| new_topics.contains(topic.name.as_str()));
            is_on(acl, ResourceType::Topic) && !covered.is_empty() && are_all_new
        };

        let at_source = there.iter().collect_set();
        for acl in present.iter().filter(|acl| !at_source.contains(acl) && choose(acl) == AclChoice::Copy) {
            let text = format!("{} has an ACL on {} that the source does not have", acl.principal, acl.resource_name);
            differences.others.insert(notice(acl, text));
        }
        let copied = present.iter().collect_set();
        let is_fence = |acl: &Acl| may_be_fence(acl, &present) && !is_for_new_topics(acl);
        let mut uncopied_denials = Vec::from_iter(there.iter().filter(|acl| is_denial(acl)));
        uncopied_denials.retain(|acl| !copied.contains(acl));
        uncopied_denials.retain(|acl| choose(acl) != AclChoice::Copy || is_fence(acl));
        let mut missing = Vec::new();
        for acl in &there {
            let is_missing = !copied.contains(acl);
            match choose(acl) {
                AclChoice::Copy => {}
                AclChoice::Report(reason) if is_missing => {
                    differences.add_uncopied(acl, uncopied(acl, reason));
                    continue;
                }
                AclChoice::Report(_) | AclChoice::Ignore => continue,
            }
            if is_missing && lacks_its_denial(acl, &topics, &uncopied_denials) {
                differences.add_uncopied(acl, uncopied(acl, "it overlaps a denial that is not copied"));
                continue;
            }
            let denial = || format!("the source denies {} to write to {}", acl.principal, acl.resource_name);
            if is_missing && is_fence(acl) {
                let advice = "that is not copied, because it may be a fence: `ottla acl add` adds it if it is to stay";
                differences.add_uncopied(acl, notice(acl, format!("{}; {advice}", denial())));
                continue;
            }
            if is_about_writing(acl, AclPermissionType::Deny) {
                let advice = "so does this cluster: `ottla acl remove` lets it write if that was a fence";
                differences.others.insert(notice(acl, format!("{}, and {advice}", denial())));
            }
            if is_missing {
                missing.push(acl.clone());
            }
        }
        differences.were_missing = !missing.is_empty();
        if !is_dry_run {
            create(here, missing).await?;
        }
        Ok(differences)
    }

    /// Returns the subjects that this mirror has copied. If they cannot be read, returns none: their allowances are
    /// then reported until a later pass, and all other ACLs are still copied.
    async fn copied_subjects(&self) -> Vec<String> {
        let published = self.all.metadata.published();
        let tag = Tag::of(&published.image, InternalTopic::Schemas.name());
        let copies_schemas = tag.is_some_and(|tag| tag.mirror == self.name && !tag.state.has_ended());
        if !copies_schemas {
            return Vec::new();
        }
        match host::task::timeout(TIMEOUT, self.all.link.schema_subjects()).await {
            Ok(Ok(subjects)) => subjects,
            Ok(Err(_)) | Err(_) => Vec::new(),
        }
    }

    fn acl_topics<'a>(&self, image: &'a Image, listing: &'a Listing, filter: &'a Filter) -> AclTopics<'a> {
        let mut topics = AclTopics::new(filter, self.definition.copies_acls_without_topic);
        for topic in image.topics() {
            let tag = Tag::of(image, &topic.name).filter(|tag| tag.mirror == self.name);
            topics.add_here(&topic.name, tag.map(|tag| tag.state));
        }
        for name in listing.topics.keys() {
            topics.add_at_source(name);
        }
        topics
    }
}

async fn create(here: &mut Cluster, mut missing: Vec<Acl>) -> Result<()> {
    // Create the denials first, so that the new allowances are not in force before them. Deny has the lower code.
    missing.order_by_key(|acl| acl.permission_type.code());
    for chunk in missing.chunks(CHUNK) {
        acls::create(here, chunk).await?.into_iter().collect::<Result<()>>()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use mirroring::Selection;

    use super::*;

    /// Returns an ACL for all operations. A name that ends with a dot is a prefix.
    fn acl(permission: AclPermissionType, principal: &'static str, name: &'static str) -> Acl {
        let pattern = if name.ends_with('.') { PatternType::Prefixed } else { PatternType::Literal };
        Acl {
            resource_type: ResourceType::Topic,
            resource_name: name.to_owned(),
            pattern_type: pattern,
            principal: principal.to_owned(),
            host: "*".to_owned(),
            operation: AclOperation::All,
            permission_type: permission,
        }
    }

    #[test]
    fn an_allowance_without_a_topic_stays_behind_with_the_denial_that_limits_it() {
        let filter = Selection { include: Vec::new(), exclude: Vec::new() }.filter().unwrap();
        let mut topics = AclTopics::new(&filter, true);
        topics.add_here("hr.news", Some(State::Mirroring));
        let denial = acl(AclPermissionType::Deny, "User:analyst", "hr.");
        for (principal, name, expected) in [
            ("User:*", "hr.Salary", true),
            ("User:analyst", "hr.bonus.", true),
            ("User:shop", "hr.Salary", false),
            ("User:*", "com.example.Order", false),
            ("User:*", "hr.news", false),
        ] {
            let allowance = acl(AclPermissionType::Allow, principal, name);
            assert_eq!(lacks_its_denial(&allowance, &topics, &[&denial]), expected, "{principal} on {name}");
            assert!(!lacks_its_denial(&allowance, &topics, &[]));
        }
        assert!(!lacks_its_denial(&acl(AclPermissionType::Deny, "User:*", "hr.Salary"), &topics, &[&denial]));
    }
}
