//! Groups and their members.

use milena_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};

/// A member of a group.
#[derive(Debug)]
pub struct GroupMemberInfo(DescribedGroupMember);

impl GroupMemberInfo {
    /// Returns the member id.
    pub fn id(&self) -> &str {
        &self.0.member_id
    }

    /// Returns its client.id.
    pub fn client_id(&self) -> &str {
        &self.0.client_id
    }

    /// Returns the address that it has connected from.
    pub fn client_host(&self) -> &str {
        &self.0.client_host
    }

    /// Returns its encoded subscription.
    pub fn metadata(&self) -> Option<&[u8]> {
        Some(&*self.0.member_metadata).filter(|bytes| !bytes.is_empty())
    }

    /// Returns its encoded assignment.
    pub fn assignment(&self) -> Option<&[u8]> {
        Some(&*self.0.member_assignment).filter(|bytes| !bytes.is_empty())
    }
}

/// A group.
#[derive(Debug)]
pub struct GroupInfo {
    group: DescribedGroup,
    members: Vec<GroupMemberInfo>,
}

impl GroupInfo {
    pub(crate) fn new(mut group: DescribedGroup) -> Self {
        Self { members: group.members.drain(..).map(GroupMemberInfo).collect(), group }
    }

    /// Returns the group.id.
    pub fn name(&self) -> &str {
        &self.group.group_id
    }

    /// Returns the members.
    pub fn members(&self) -> &[GroupMemberInfo] {
        &self.members
    }

    /// Returns the state, such as `Stable`.
    pub fn state(&self) -> &str {
        &self.group.group_state
    }

    /// Returns the assignor, such as `range`.
    pub fn protocol(&self) -> &str {
        &self.group.protocol_data
    }

    /// Returns the kind of the group, such as `consumer`.
    pub fn protocol_type(&self) -> &str {
        &self.group.protocol_type
    }
}

/// The result of `fetch_group_list`.
#[derive(Debug)]
pub struct GroupList(pub(crate) Vec<GroupInfo>);

impl GroupList {
    /// Returns the groups.
    pub fn groups(&self) -> &[GroupInfo] {
        &self.0
    }
}
