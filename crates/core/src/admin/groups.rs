//! The handlers that list, describe and delete groups.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest, ListedGroup,
    consumer_group_describe_response, describe_groups_response,
};

use super::api_handler::{ParsedItems, only_item};
use super::{AdminApiHandler, ItemError, RequestForm, Versioned};
use crate::client::Target;
use crate::cluster::NodeId;
use crate::network::{Response, SharedRequest};

/// Lists the groups of brokers.
#[derive(Debug)]
pub struct ListGroupsHandler;

impl AdminApiHandler for ListGroupsHandler {
    type Key = NodeId;
    type Value = Vec<ListedGroup>;

    fn target(&self, node: &NodeId) -> Target {
        Target::Node(*node)
    }

    fn build_request(&self, _: &[NodeId], _: RequestForm) -> SharedRequest {
        Versioned::new(ListGroupsRequest::default()).into()
    }

    fn parse_response(&self, nodes: &[NodeId], _: RequestForm, response: &Response) -> ParsedItems<Self> {
        let response = response.decode::<ListGroupsRequest>()?;
        Ok(only_item(nodes, ItemError::check(response.error_code, None).map(|()| response.groups)))
    }
}

/// A coordinator's description of a group of either protocol.
#[derive(Debug)]
pub enum AnyDescribedGroup {
    /// From DescribeGroups.
    Classic(describe_groups_response::DescribedGroup),
    /// From ConsumerGroupDescribe (KIP-848).
    Consumer(consumer_group_describe_response::DescribedGroup),
}

/// Describes groups with ConsumerGroupDescribe, and those that it does not know with DescribeGroups.
#[derive(Debug)]
pub struct DescribeGroupsHandler;

impl AdminApiHandler for DescribeGroupsHandler {
    type Key = String;
    type Value = AnyDescribedGroup;

    const FALLBACK_KEYS_MAX: Option<usize> = Some(usize::MAX);
    const FALLBACK_ERRORS: &[ErrorCode] = &[ErrorCode::GROUP_ID_NOT_FOUND, ErrorCode::UNSUPPORTED_VERSION];

    fn target(&self, group: &String) -> Target {
        Target::group_coordinator(group)
    }

    fn build_request(&self, groups: &[String], form: RequestForm) -> SharedRequest {
        let groups = groups.to_vec();
        match form {
            RequestForm::Preferred => {
                Versioned::new(ConsumerGroupDescribeRequest { group_ids: groups, ..Default::default() })
                    .into()
            }
            RequestForm::Fallback => {
                Versioned::new(DescribeGroupsRequest { groups, ..Default::default() }).into()
            }
        }
    }

    fn parse_response(&self, _: &[String], form: RequestForm, response: &Response) -> ParsedItems<Self> {
        if form == RequestForm::Preferred {
            let groups =
                response.decode::<ConsumerGroupDescribeRequest>()?.groups.into_iter().map(|mut group| {
                    let checked = ItemError::check(group.error_code, group.error_message.take());
                    (group.group_id.clone(), checked.map(|()| AnyDescribedGroup::Consumer(group)))
                });
            return Ok(groups.collect());
        }
        let groups = response.decode::<DescribeGroupsRequest>()?.groups.into_iter().map(|mut group| {
            // Before version 6, a group that does not exist has this state and no error (KIP-1043).
            if group.error_code.is_ok() && group.group_state == "Dead" {
                group.error_code = ErrorCode::GROUP_ID_NOT_FOUND;
            }
            let checked = ItemError::check(group.error_code, group.error_message.take());
            (group.group_id.clone(), checked.map(|()| AnyDescribedGroup::Classic(group)))
        });
        Ok(groups.collect())
    }
}

/// Deletes groups.
#[derive(Debug)]
pub struct DeleteGroupsHandler;

impl AdminApiHandler for DeleteGroupsHandler {
    type Key = String;
    type Value = ();

    fn target(&self, group: &String) -> Target {
        Target::group_coordinator(group)
    }

    fn build_request(&self, groups: &[String], _: RequestForm) -> SharedRequest {
        Versioned::new(DeleteGroupsRequest { groups_names: groups.to_vec() }).into()
    }

    fn parse_response(&self, _: &[String], _: RequestForm, response: &Response) -> ParsedItems<Self> {
        let results = response.decode::<DeleteGroupsRequest>()?.results.into_iter();
        Ok(results
            .map(|group| (group.group_id, ItemError::check(group.error_code, group.error_message)))
            .collect())
    }
}
