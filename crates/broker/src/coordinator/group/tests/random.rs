//! Random requests, refused writes, stalled followers and changes of the coordinator. The harness
//! compares the state with the log after every turn. This test checks that all members of a
//! generation get the assignment of the same leader.

use std::collections::BTreeMap;

use super::*;

/// Splitmix64.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let value = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (value ^ (value >> 31)) % limit
    }
}

/// Begins a fault, ends one, or lets time pass.
pub(super) fn inject_fault(groups: &mut Groups, random: &mut Random) {
    match random.below(15) {
        0 => groups.shard.change_leader(),
        1 => groups.shard.refuses_with = Some(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        2..=5 => groups.shard.refuses_with = None,
        6 => groups.shard.is_stalled = true,
        7..=10 => groups.shard.replicate(),
        _ => groups.shard.advance(Duration::from_secs(random.below(4))),
    }
}

/// A member as a client sees it.
#[derive(Default)]
struct Client {
    id: String,
    generation: i32,
    joining: Option<PendingResponse<JoinResult>>,
    syncing: Option<PendingResponse<SyncResult>>,
}

/// The member that made the assignment of each generation.
#[derive(Default)]
struct Assignors(BTreeMap<i32, String>);

impl Assignors {
    /// Checks that all members of a generation have the assignment of one leader.
    fn check(&mut self, generation: i32, assignment: &Bytes) {
        let assignor = String::from_utf8(assignment.to_vec()).unwrap();
        let before = self.0.entry(generation).or_insert_with(|| assignor.clone());
        assert_eq!(*before, assignor, "generation {generation}");
    }
}

impl Client {
    fn step(&mut self, groups: &mut Groups, assignors: &mut Assignors, random: &mut Random) {
        if let Some(joining) = &mut self.joining {
            match joining.try_receive() {
                Some(Ok(JoinResult::Joined(joined))) => {
                    self.joining = None;
                    self.id = joined.member_id;
                    self.generation = joined.generation;
                    let assignor = Bytes::from(self.id.clone());
                    let ids = joined.members.into_iter().map(|member| member.member_id);
                    let assignments = ids.map(|id| (id, assignor.clone())).collect();
                    self.syncing = Some(groups.sync_bytes(&self.id, self.generation, assignments));
                }
                Some(Err(ErrorCode::UNKNOWN_MEMBER_ID)) => *self = Self::default(),
                Some(_) => self.joining = None,
                None if random.below(10) == 0 => self.joining = None,
                None => {}
            }
            return;
        }
        if let Some(syncing) = &mut self.syncing {
            match syncing.try_receive() {
                Some(Ok(synced)) => {
                    self.syncing = None;
                    assignors.check(self.generation, &synced.assignment);
                }
                Some(Err(_)) => self.syncing = None,
                None => {}
            }
            return;
        }
        match random.below(8) {
            0 if !self.id.is_empty() => {
                let leaving = [LeavingMember { member_id: self.id.clone(), instance_id: None }];
                let leave = move |context: &mut GroupContext<'_>, to| {
                    membership::leave(context, to, "g", &leaving);
                };
                let _outcome = groups.shard.submit(key(), leave);
                *self = Self::default();
            }
            1..=3 if !self.id.is_empty() => {
                let offset = offset(1, random.below(100).cast_signed(), groups.shard.now_ms);
                let _outcome = groups.commit(member(&self.id, self.generation), "t", offset);
            }
            4..=6 if !self.id.is_empty() => {
                let id = self.id.clone();
                let member = member(&id, self.generation);
                let beat = move |context: &mut GroupContext<'_>, to| {
                    membership::heartbeat(context, to, &member);
                };
                let key = OperationKey::Shared("g".to_owned());
                match groups.shard.submit(key, beat).try_receive() {
                    Some(Err(ErrorCode::UNKNOWN_MEMBER_ID)) => *self = Self::default(),
                    Some(Err(_)) => self.joining = Some(groups.join(&id)),
                    _ => {}
                }
            }
            _ => self.joining = Some(groups.join(&self.id.clone())),
        }
    }
}

#[test]
fn members_agree_through_refused_writes_and_new_coordinators() {
    for seed in 0..200 {
        let mut random = Random(seed);
        let mut groups = Groups::new();
        let mut assignors = Assignors::default();
        let mut clients: Vec<Client> = (0..4).map(|_| Client::default()).collect();
        for _ in 0..300 {
            match random.below(40) {
                0..15 => inject_fault(&mut groups, &mut random),
                _ => {
                    let client = random.below(4) as usize;
                    clients[client].step(&mut groups, &mut assignors, &mut random);
                }
            }
        }
    }
}
