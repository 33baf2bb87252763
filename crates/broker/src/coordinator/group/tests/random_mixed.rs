//! Members of both protocols join and leave, while answers are lost, writes are refused and
//! coordinators change. No partition ever has two owners, and when the faults end each partition
//! gets one.

use super::super::consumer_protocol::decode_embedded;
use super::consumer_requests::*;
use super::random::{Random, inject_fault};
use super::*;

const PARTITIONS: i32 = 7;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Protocol {
    Consumer,
    Eager,
    Cooperative,
}

#[derive(Debug)]
enum InFlight {
    ConsumerHeartbeat(PendingResponse<Response>),
    Join(PendingResponse<JoinResult>),
    Sync(PendingResponse<SyncResult>),
    Heartbeat(PendingResponse<()>),
}

/// A member as a client sees it.
#[derive(Debug)]
struct MixedClient {
    protocol: Protocol,
    id: String,
    epoch: i32,
    owned: Vec<i32>,
    /// Whether the next request is a JoinGroup, or a ConsumerGroupHeartbeat with all fields.
    must_report: bool,
    in_flight: Option<InFlight>,
}

impl MixedClient {
    fn new(random: &mut Random) -> Self {
        let protocol =
            [Protocol::Consumer, Protocol::Eager, Protocol::Cooperative][random.below(3) as usize];
        let id = if protocol == Protocol::Consumer {
            random.below(u64::MAX).to_string()
        } else {
            String::new()
        };
        Self { protocol, id, epoch: 0, owned: Vec::new(), must_report: true, in_flight: None }
    }

    fn step(&mut self, groups: &mut Groups) {
        if self.in_flight.is_none() {
            self.in_flight = Some(self.send_request(groups));
        } else if let Err(error) = self.receive_response(groups) {
            self.handle_error(error);
        }
    }

    fn send_request(&mut self, groups: &mut Groups) -> InFlight {
        let id = &self.id;
        let epoch = self.epoch;
        match (self.protocol, std::mem::take(&mut self.must_report)) {
            (Protocol::Consumer, true) => {
                InFlight::ConsumerHeartbeat(groups.submit_heartbeat(full(id, epoch, &self.owned)))
            }
            (Protocol::Consumer, false) => {
                InFlight::ConsumerHeartbeat(groups.submit_heartbeat(plain(id, epoch)))
            }
            (protocol, true) => {
                self.owned.retain(|_| protocol == Protocol::Cooperative);
                InFlight::Join(groups.join_owning(id, &self.owned))
            }
            (_, false) => {
                let member = member(id, epoch);
                InFlight::Heartbeat(groups.shard.submit(key(), move |context, to| {
                    membership::heartbeat(context, to, &member);
                }))
            }
        }
    }

    fn receive_response(&mut self, groups: &mut Groups) -> Result<(), ErrorCode> {
        let assigned = match self.in_flight.as_mut().unwrap() {
            InFlight::ConsumerHeartbeat(pending) => {
                let Some(response) = pending.try_receive().transpose()? else { return Ok(()) };
                if !response.error_code.is_ok() {
                    return Err(response.error_code);
                }
                self.epoch = response.member_epoch;
                partitions_in(response)
            }
            InFlight::Join(pending) => {
                if let Some(JoinResult::Joined(joined)) = pending.try_receive().transpose()? {
                    let assignments = assign_as_leader(&joined);
                    self.id = joined.member_id;
                    self.epoch = joined.generation;
                    self.in_flight =
                        Some(InFlight::Sync(groups.sync_bytes(&self.id, self.epoch, assignments)));
                }
                return Ok(());
            }
            InFlight::Sync(pending) => {
                let Some(synced) = pending.try_receive().transpose()? else { return Ok(()) };
                Some(classic_partitions(&synced.assignment))
            }
            InFlight::Heartbeat(pending) => {
                let Some(()) = pending.try_receive().transpose()? else { return Ok(()) };
                None
            }
        };
        self.in_flight = None;
        if let Some(assigned) = assigned {
            self.must_report = self.owned.iter().any(|partition| !assigned.contains(partition));
            self.owned = assigned;
        }
        Ok(())
    }

    fn handle_error(&mut self, error: ErrorCode) {
        self.in_flight = None;
        self.must_report = true;
        if error == ErrorCode::UNKNOWN_MEMBER_ID && self.protocol != Protocol::Consumer {
            self.id.clear();
        }
        let retriable = [
            ErrorCode::NOT_COORDINATOR,
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ErrorCode::REBALANCE_IN_PROGRESS,
        ];
        if !retriable.contains(&error) {
            self.epoch = 0;
            self.owned = Vec::new();
        }
    }

    fn leave(self, groups: &mut Groups) {
        if self.protocol == Protocol::Consumer {
            groups.submit_heartbeat(plain(&self.id, -1));
        } else {
            let leaving = [LeavingMember { member_id: self.id, instance_id: None }];
            groups
                .shard
                .submit(key(), move |context, to| membership::leave(context, to, "g", &leaving));
        }
    }
}

/// Assigns round-robin, but skips each partition that another member still owns.
fn assign_as_leader(joined: &JoinedGeneration) -> Vec<(String, Bytes)> {
    let owns = |metadata, partition| {
        let subscription: ConsumerProtocolSubscription = decode_embedded(metadata).unwrap();
        subscription.owned_partitions[0].partitions.contains(&partition)
    };
    let assignments = (0..).zip(&joined.members).map(|(first, member)| {
        let id = &member.member_id;
        let is_free = |partition: &i32| {
            joined
                .members
                .iter()
                .all(|other| other.member_id == *id || !owns(&other.metadata, *partition))
        };
        let partitions: Vec<_> =
            (first..PARTITIONS).step_by(joined.members.len()).filter(is_free).collect();
        (id.clone(), classic_assignment(&partitions))
    });
    assignments.collect()
}

/// Returns the partitions of all clients, sorted. A client that the coordinator has removed loses
/// its partitions first, as a real one does at its session timeout.
fn owned_partitions(groups: &Groups, clients: &mut [MixedClient]) -> Vec<i32> {
    for client in clients.iter_mut().filter(|client| !client.owned.is_empty()) {
        let is_member = match groups.shard.state().consumer("g") {
            Some(group) => group.members.contains_key(&client.id),
            None => groups
                .shard
                .state()
                .classic("g")
                .unwrap()
                .members
                .iter()
                .any(|member| member.member_id == client.id),
        };
        if !is_member {
            client.handle_error(ErrorCode::UNKNOWN_MEMBER_ID);
        }
    }
    let mut owned: Vec<i32> = clients.iter().flat_map(|client| client.owned.clone()).collect();
    owned.sort_unstable();
    owned
}

#[test]
#[ignore = "second tier: it is slow"]
fn coordinator_29_no_partition_has_two_owners_under_faults() {
    let mut conversions = 0;
    for seed in 0..100 {
        let mut random = Random(seed);
        let mut groups = Groups::new();
        groups.set_topic("t", 1, PARTITIONS as usize);
        let mut clients: Vec<_> = (0..3).map(|_| MixedClient::new(&mut random)).collect();
        for _ in 0..600 {
            let was_classic = groups.shard.state().classic("g").is_some();
            let client = &mut clients[random.below(3) as usize];
            match random.below(50) {
                0 => std::mem::replace(client, MixedClient::new(&mut random)).leave(&mut groups),
                1 => client.handle_error(ErrorCode::NOT_COORDINATOR),
                2..12 => inject_fault(&mut groups, &mut random),
                _ => client.step(&mut groups),
            }
            conversions += usize::from(was_classic != groups.shard.state().classic("g").is_some());
            assert!(
                owned_partitions(&groups, &mut clients).is_sorted_by(|a, b| a < b),
                "seed {seed}: {clients:?}"
            );
        }
        groups.shard.refuses_with = None;
        groups.shard.replicate();
        for _ in 0..120 {
            clients.iter_mut().for_each(|client| client.step(&mut groups));
            groups.shard.advance(Duration::from_secs(1));
        }
        assert!(
            owned_partitions(&groups, &mut clients).into_iter().eq(0..PARTITIONS),
            "seed {seed}: {clients:?}"
        );
        assert!(clients.iter().all(|client| client.owned.len() >= 2), "seed {seed}: {clients:?}");
    }
    assert!(conversions > 100, "only {conversions} upgrades and downgrades were tested");
}
