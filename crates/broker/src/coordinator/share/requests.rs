//! The five requests to share coordinators. All of them list partitions of one group, and get a
//! result for each.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use milena_protocol::messages::*;
use milena_protocol::{ErrorCode, Request, Uuid};

use super::records::{
    OffsetRanges, SavedDelivery, SharePartitionKey, ShareStateRecord, from_state_batches,
    to_state_batches,
};
use super::shard::{SavedShareState, ShareContext, ShareShard};
use crate::coordinator::runtime::{CoordinatorRuntime, OperationKey};

/// The result for each topic id and partition.
pub(crate) type StateResults<R> =
    BTreeMap<(Uuid, i32), Result<<R as StateRequest>::Output, ErrorCode>>;

/// The layout of a request and of its response.
pub(crate) trait StateRequest: Request + Sync {
    /// The entry of one partition in the request.
    type Input: Clone + Default + Send + Sync + 'static;
    type Output: Default + Send + Sync + 'static;

    fn from_parts(group_id: &str, parts: Vec<((Uuid, i32), Self::Input)>) -> Self;
    fn group_id(&self) -> &str;
    fn parts(&self) -> Vec<((Uuid, i32), Self::Input)>;
    fn to_response(results: StateResults<Self>) -> Self::Response;
    fn from_response(response: Self::Response) -> StateResults<Self>;
}

/// What the coordinator does for one partition of a request.
pub(crate) trait StateOperation: StateRequest {
    fn run(
        context: &mut ShareContext<'_>,
        key: SharePartitionKey,
        input: Self::Input,
    ) -> Result<Self::Output, ErrorCode>;
}

/// Runs a request on the coordinators of this broker.
pub(crate) async fn submit_state_request<R: StateOperation>(
    runtime: &CoordinatorRuntime<ShareShard>,
    request: &R,
) -> StateResults<R> {
    let mut responses = Vec::new();
    for (partition, input) in request.parts() {
        let key = SharePartitionKey::new(request.group_id(), partition);
        let pending_response =
            runtime.submit_by_key(OperationKey::Exclusive(key.to_string()), |context, to| {
                let output = R::run(context, key, input);
                context.respond(to, output);
            });
        responses.push((partition, pending_response.await));
    }

    let mut results = BTreeMap::new();
    for (partition, response) in responses {
        results.insert(partition, response.receive().await);
    }
    results
}

fn find<'a>(
    context: &ShareContext<'a>,
    key: &SharePartitionKey,
) -> Result<&'a SavedShareState, ErrorCode> {
    context.state.get(key).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

impl StateOperation for InitializeShareGroupStateRequest {
    fn run(
        context: &mut ShareContext<'_>,
        key: SharePartitionKey,
        input: Self::Input,
    ) -> Result<Self::Output, ErrorCode> {
        let Self::Input { state_epoch, start_offset, .. } = input;
        if start_offset < -1 {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        match context.state.get(&key).map(|state| state_epoch.cmp(&state.state_epoch)) {
            Some(Ordering::Less) => return Err(ErrorCode::FENCED_STATE_EPOCH),
            // A repeated request must not undo the progress since the first one.
            Some(Ordering::Equal) => {}
            Some(Ordering::Greater) | None => {
                let created_at_ms = context.now_ms;
                let state = SavedShareState {
                    state_epoch,
                    leader_epoch: -1,
                    start_offset,
                    created_at_ms,
                    ..Default::default()
                };
                state.write_snapshot(context, key);
            }
        }
        Ok(Default::default())
    }
}

impl StateOperation for ReadShareGroupStateRequest {
    fn run(
        context: &mut ShareContext<'_>,
        key: SharePartitionKey,
        input: Self::Input,
    ) -> Result<Self::Output, ErrorCode> {
        let state = find(context, &key)?;
        let leader_epoch = input.leader_epoch;
        match leader_epoch.cmp(&state.leader_epoch) {
            Ordering::Less => return Err(ErrorCode::FENCED_LEADER_EPOCH),
            Ordering::Equal => {}
            Ordering::Greater => {
                SavedShareState { leader_epoch, ..state.clone() }.write_snapshot(context, key);
            }
        }

        Ok(Self::Output {
            state_epoch: state.state_epoch,
            start_offset: state.start_offset,
            state_batches: to_state_batches!(read_share_group_state_response, state.deliveries),
            ..Default::default()
        })
    }
}

impl StateOperation for WriteShareGroupStateRequest {
    fn run(
        context: &mut ShareContext<'_>,
        key: SharePartitionKey,
        input: Self::Input,
    ) -> Result<Self::Output, ErrorCode> {
        let state = find(context, &key)?;
        if input.leader_epoch < state.leader_epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        // A leader reads the state before it writes, and that read stores its epoch. So if its
        // epoch is higher than the stored one, the state that it read has since been replaced.
        if input.leader_epoch > state.leader_epoch || input.state_epoch != state.state_epoch {
            return Err(ErrorCode::FENCED_STATE_EPOCH);
        }

        let changes = from_state_batches!(input.state_batches);
        state.clone().write_changes(context, key, input.start_offset, &changes);
        Ok(Default::default())
    }
}

impl StateOperation for DeleteShareGroupStateRequest {
    fn run(
        context: &mut ShareContext<'_>,
        key: SharePartitionKey,
        _: Self::Input,
    ) -> Result<Self::Output, ErrorCode> {
        if context.state.contains_key(&key) {
            context.write(ShareStateRecord::Snapshot(key, None));
        }
        Ok(Default::default())
    }
}

impl StateOperation for ReadShareGroupStateSummaryRequest {
    fn run(
        context: &mut ShareContext<'_>,
        key: SharePartitionKey,
        _: Self::Input,
    ) -> Result<Self::Output, ErrorCode> {
        let state = find(context, &key)?;
        Ok(Self::Output {
            state_epoch: state.state_epoch,
            leader_epoch: state.leader_epoch,
            start_offset: state.start_offset,
            delivery_complete_count: state.deliveries.complete_count(),
            ..Default::default()
        })
    }
}

/// Implements [`StateRequest`]. Each line has a request, and the types of a topic in it and in its
/// response.
macro_rules! state_requests {
    ($($name:ident: $request:ident::$topic:ident => $response:ident::$result:ident;)+) => {$(
        impl StateRequest for $name {
            type Input = $request::PartitionData;
            type Output = $response::PartitionResult;

            fn from_parts(group_id: &str, parts: Vec<((Uuid, i32), Self::Input)>) -> Self {
                let topics = parts.into_iter().map(|((topic_id, partition), mut input)| {
                    input.partition = partition;
                    $request::$topic { topic_id, partitions: vec![input] }
                });
                Self { group_id: group_id.to_owned(), topics: topics.collect() }
            }

            fn group_id(&self) -> &str {
                &self.group_id
            }

            fn parts(&self) -> Vec<((Uuid, i32), Self::Input)> {
                let parts = self.topics.iter().flat_map(|topic| {
                    let inputs = topic.partitions.iter();
                    inputs.map(|input| ((topic.topic_id, input.partition), input.clone()))
                });
                parts.collect()
            }

            fn to_response(results: StateResults<Self>) -> Self::Response {
                let results = results.into_iter().map(|((topic_id, partition), result)| {
                    let output = match result {
                        Ok(output) => output,
                        Err(error_code) => Self::Output { error_code, ..Default::default() },
                    };
                    let partitions = vec![Self::Output { partition, ..output }];
                    $response::$result { topic_id, partitions }
                });
                Self::Response { results: results.collect() }
            }

            fn from_response(response: Self::Response) -> StateResults<Self> {
                let results = response.results.into_iter().flat_map(|topic| {
                    topic.partitions.into_iter().map(move |output| {
                        let key = (topic.topic_id, output.partition);
                        let code = output.error_code;
                        (key, if code.is_ok() { Ok(output) } else { Err(code) })
                    })
                });
                results.collect()
            }
        }
    )+};
}

state_requests! {
    InitializeShareGroupStateRequest:
        initialize_share_group_state_request::InitializeStateData
            => initialize_share_group_state_response::InitializeStateResult;
    ReadShareGroupStateRequest:
        read_share_group_state_request::ReadStateData
            => read_share_group_state_response::ReadStateResult;
    WriteShareGroupStateRequest:
        write_share_group_state_request::WriteStateData
            => write_share_group_state_response::WriteStateResult;
    DeleteShareGroupStateRequest:
        delete_share_group_state_request::DeleteStateData
            => delete_share_group_state_response::DeleteStateResult;
    ReadShareGroupStateSummaryRequest:
        read_share_group_state_summary_request::ReadStateSummaryData
            => read_share_group_state_summary_response::ReadStateSummaryResult;
}
