//! Administrative requests: DescribeGroups, ListGroups, DeleteGroups.

use model::{ErrorCode, Timestamp};

use crate::classic::GroupState;
use crate::records::GroupMetadataKey;
use crate::{
    Decision, DeleteGroup, DescribeGroup, DescribedGroup, Group, GroupId, Groups, ListGroups, ListedGroup, Record,
    ReplyTo, State,
};

impl Groups {
    pub(crate) fn describe(&self, state: &State, request: &DescribeGroup) -> DescribedGroup {
        let empty = |group_state: &str| DescribedGroup {
            error: ErrorCode::None,
            message: None,
            state: group_state.to_owned(),
            protocol_type: String::new(),
            protocol: String::new(),
            members: vec![],
        };
        if let Some(classic) = self.classic_group(&request.group) {
            let protocol = classic.protocol.as_deref().filter(|_| classic.state == GroupState::Stable);
            return DescribedGroup {
                protocol_type: classic.protocol_type.clone().unwrap_or_default(),
                protocol: protocol.unwrap_or_default().to_owned(),
                members: classic.members.values().map(|member| member.describe(protocol)).collect(),
                ..empty(classic.state.name())
            };
        }
        let missing = |message| DescribedGroup {
            error: if request.knows_missing_groups { ErrorCode::GroupIdNotFound } else { ErrorCode::None },
            message: request.knows_missing_groups.then_some(message),
            ..empty("Dead")
        };
        match state.group(&request.group) {
            None => missing(format!("Group {} not found.", request.group)),
            Some(Group::Consumer(_) | Group::Share(_) | Group::Streams(_)) => {
                missing(format!("Group {} is not a classic group.", request.group))
            }
            Some(Group::Classic(saved)) => {
                DescribedGroup { protocol_type: saved.protocol_type.clone(), ..empty(GroupState::Empty.name()) }
            }
        }
    }

    /// Handles ListGroups. An unrecognized state or type in a filter matches no group.
    pub(crate) fn list(&self, state: &State, request: &ListGroups) -> Vec<ListedGroup> {
        let ListGroups { states, types } = request;
        let wanted = |group: &ListedGroup| {
            // In a filter, Apache Kafka accepts the state `NotReady` only as `not_ready`, so accept that spelling too.
            let is_not_ready = || group.state == "NotReady" && states.contains("not_ready");
            (states.is_empty() || states.contains(&group.state.to_lowercase()) || is_not_ready())
                && (types.is_empty() || types.contains(group.group_type))
        };
        state.groups.iter().map(|(id, group)| self.listed(id, group)).filter(wanted).collect()
    }

    fn listed(&self, id: &GroupId, group: &Group) -> ListedGroup {
        let (state, protocol_type) = match (self.classic_group(id), group) {
            (Some(classic), _) => (classic.state.name(), classic.protocol_type.clone().unwrap_or_default()),
            (None, Group::Share(group)) => (group.state().name(), "share".to_owned()),
            (None, Group::Classic(saved)) => (GroupState::Empty.name(), saved.protocol_type.clone()),
            (None, Group::Consumer(group)) => (group.state().name(), "consumer".to_owned()),
            (None, Group::Streams(group)) => (group.state_name(), "streams".to_owned()),
        };
        ListedGroup { group: id.to_string(), protocol_type, state: state.to_owned(), group_type: group.type_name() }
    }

    /// Handles DeleteGroups.
    pub(crate) fn on_delete_group(
        &mut self,
        state: &State,
        now: Timestamp,
        to: ReplyTo<DeleteGroup>,
        id: &str,
        out: &mut Decision,
    ) {
        if let Some((id, Group::Share(group))) = state.groups.get_key_value(id) {
            return self.delete_share_group_and_state(now, to, (id, group), out);
        }
        let error = self.delete_group_if_empty(state, id, out);
        out.respond(to, error);
    }

    /// Deletes a group and all its offsets, provided that the group is empty.
    fn delete_group_if_empty(&mut self, state: &State, id: &str, out: &mut Decision) -> ErrorCode {
        let Some((id, group)) = state.groups.get_key_value(id) else { return ErrorCode::GroupIdNotFound };
        if !self.is_empty(id, group) {
            return ErrorCode::NonEmptyGroup;
        }
        state.offsets.delete_all(id, &mut out.records);
        self.delete_group(id, group, out);
        ErrorCode::None
    }

    /// Returns true if a group has no members.
    pub(crate) fn is_empty(&self, id: &str, group: &Group) -> bool {
        match group {
            Group::Share(group) => group.is_empty(),
            Group::Classic(_) => self.classic_group(id).is_none_or(|classic| classic.state == GroupState::Empty),
            Group::Consumer(group) => group.is_empty(),
            Group::Streams(group) => group.is_empty(),
        }
    }

    /// Deletes a group, but not its offsets.
    pub(crate) fn delete_group(&mut self, id: &GroupId, group: &Group, out: &mut Decision) {
        match group {
            Group::Classic(_) => {
                let key = GroupMetadataKey { group: id.to_string(), ..Default::default() };
                out.records.push(Record::GroupMetadata(key, None));
                self.drop_classic_group(id);
            }
            Group::Share(_) => self.delete_share_group(id, out),
            Group::Consumer(group) => {
                group.tombstones(id, &mut out.records);
                self.timers.cancel_all(id);
                self.forget(id);
            }
            Group::Streams(_) => out.records.extend(self.delete_streams_group(id)),
        }
        out.deleted.push(id.clone());
    }
}

impl Group {
    /// The group type that clients see (`Group.GroupType`).
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Classic(_) => "classic",
            Self::Share(_) => "share",
            Self::Consumer(_) => "consumer",
            Self::Streams(_) => "streams",
        }
    }
}
