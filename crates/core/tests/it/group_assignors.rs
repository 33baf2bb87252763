//! Compares the assignors with Kafka's. See `tests/group_assignors/README.md`.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_core::cluster::TopicPartition;
use milena_core::consumer::group::{
    AssignableTopics, Assignor, GroupMember, ReplicaRacks, decode_assignment, decode_subscription,
    encode_assignment, encode_subscription,
};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// The members of a group, and the assignment of Kafka's assignor.
struct Case<'a> {
    assignor: Assignor,
    members: Vec<GroupMember>,
    topics: AssignableTopics,
    expected: BTreeMap<String, Vec<TopicPartition>>,
    text: &'a str,
}

fn optional(text: &str) -> Option<String> {
    (text != "-").then(|| text.to_owned())
}

fn list<T>(text: &str, read: impl Fn(&str) -> T) -> Vec<T> {
    text.split(',').filter(|item| *item != "-").map(read).collect()
}

fn partition(text: &str) -> TopicPartition {
    let (topic, id) = text.rsplit_once('-').expect("topic-id");
    TopicPartition::new(topic, id.parse().expect("an id"))
}

fn member(line: &str) -> GroupMember {
    let [_, id, instance_id, rack, generation, topics, owned] =
        line.split(' ').collect::<Vec<_>>()[..]
    else {
        panic!("a member has six fields: {line}")
    };
    GroupMember {
        id: id.to_owned(),
        instance_id: optional(instance_id),
        topics: list(topics, |topic| topic.into()),
        owned: list(owned, partition),
        generation: Some(generation.parse().expect("a generation"))
            .filter(|generation| *generation >= 0),
        rack: optional(rack),
    }
}

impl<'a> Case<'a> {
    fn read(text: &'a str) -> Self {
        let mut lines = text.lines();
        let assignor = lines.next().and_then(Assignor::from_name).expect("the name of an assignor");
        let (members, topics): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with("m "));
        let members: Vec<_> = members.into_iter().map(member).collect();
        let mut expected: BTreeMap<_, _> =
            members.iter().map(|member| (member.id.clone(), Vec::new())).collect();
        let topics = topics.into_iter().map(|line| {
            let mut fields = line.split(' ').skip(1);
            let topic: Arc<str> = fields.next().expect("a name").into();
            let racks = (0..).zip(fields).map(|(id, field)| {
                let (owner, racks) =
                    field.split_at(field.find(char::is_alphabetic).unwrap_or(field.len()));
                if let Ok(owner) = owner.parse::<usize>() {
                    let partitions =
                        expected.get_mut(&members[owner].id).expect("each member has an entry");
                    partitions.push(TopicPartition::new(Arc::clone(&topic), id));
                }
                racks.chars().map(|rack| rack.to_string().into()).collect::<ReplicaRacks>()
            });
            let racks = racks.collect();
            (topic, racks)
        });
        let topics = topics.collect();
        Self { assignor, members, topics, expected, text }
    }
}

fn cases() -> impl Iterator<Item = Case<'static>> {
    include_str!("../group_assignors/golden.txt").trim_end().split("\n\n").map(Case::read)
}

fn check(assignors: &[Assignor]) {
    let mut count = 0;
    for case in cases().filter(|case| assignors.contains(&case.assignor)) {
        let assigned = case.assignor.assign(&case.members, &case.topics);
        assert_eq!(assigned, case.expected, "{}", case.text);
        count += 1;
    }
    assert!(count > 10, "only {count} cases");
}

#[test]
fn consumer_47_range_and_roundrobin_equal_kafkas() {
    check(&[Assignor::Range, Assignor::RoundRobin]);
}

#[test]
fn consumer_48_sticky_equals_kafkas() {
    check(&[Assignor::Sticky]);
}

#[test]
fn consumer_49_cooperative_sticky_equals_kafkas() {
    check(&[Assignor::CooperativeSticky]);
}

/// The leader knows only what the members send.
#[test]
fn consumer_46_subscription_survives_the_coordinator() {
    for Case { assignor, members, .. } in cases() {
        for mut member in members {
            member.owned.sort();
            let sent = encode_subscription(&member, assignor).expect("short names");
            assert_eq!(sent[..2], [0, 3], "the newest version");
            let id = member.id.clone();
            let instance_id = member.instance_id.clone();
            let read =
                decode_subscription(id, instance_id, &sent, assignor).expect("a subscription");
            assert_eq!(read, member);
            let sent = encode_assignment(&member.owned).expect("short names");
            assert_eq!(decode_assignment(&sent).expect("an assignment"), member.owned);
        }
    }
}

#[test]
fn consumer_46_older_and_newer_subscriptions_are_read() {
    let member = GroupMember { topics: vec!["t".into()], ..Default::default() };
    let current = encode_subscription(&member, Assignor::Range).expect("short names");
    // Each version adds fields at the end.
    for (version, length) in [(0, 13), (1, 17), (2, 21), (9, 99)] {
        let mut sent = current.to_vec();
        sent[1] = version;
        sent.resize(length, 0);
        assert_eq!(
            decode_subscription(String::new(), None, &sent.into(), Assignor::Range)
                .expect("a subscription"),
            member
        );
    }
}

/// Checks that each partition has one subscribed owner, and that no single movement improves the
/// balance.
fn assert_valid_and_balanced(
    members: &[GroupMember],
    sizes: &BTreeMap<Arc<str>, i32>,
    assigned: &BTreeMap<String, Vec<TopicPartition>>,
) {
    let mut all: Vec<_> = assigned.values().flatten().cloned().collect();
    all.sort();
    let expected = sizes
        .iter()
        .flat_map(|(topic, size)| (0..*size).map(|id| TopicPartition::new(Arc::clone(topic), id)));
    assert!(all.into_iter().eq(expected), "not one owner each: {members:?} {assigned:?}");
    for owner in members {
        for TopicPartition { topic, .. } in &assigned[&owner.id] {
            let is_smaller =
                |other: &GroupMember| assigned[&other.id].len() + 1 < assigned[&owner.id].len();
            assert!(owner.topics.contains(topic), "not subscribed: {members:?} {assigned:?}");
            assert!(
                !members.iter().any(|other| other.topics.contains(topic) && is_smaller(other)),
                "not balanced: {members:?} {assigned:?}"
            );
        }
    }
}

/// Checks both sticky assignors. The cooperative one needs a second rebalance for the partitions
/// that move. A member whose id ends in `eager` gives up all its partitions in each one.
fn check_sticky(
    mut members: Vec<GroupMember>,
    sizes: &BTreeMap<Arc<str>, i32>,
    mut racks: impl FnMut() -> ReplicaRacks,
) {
    let topics = sizes
        .iter()
        .map(|(topic, size)| (Arc::clone(topic), (0..*size).map(|_| racks()).collect()));
    let topics: AssignableTopics = topics.collect();
    assert_valid_and_balanced(&members, sizes, &Assignor::Sticky.assign(&members, &topics));
    // With racks, a member gives up distant partitions in each rebalance, as in Kafka. That takes
    // more rounds.
    let has_racks = members.iter().any(|member| member.rack.is_some());
    for _ in 0..if has_racks { 13 } else { 5 } {
        let assigned = Assignor::CooperativeSticky.assign(&members, &topics);
        if assigned.values().map(Vec::len).sum::<usize>() == sizes.values().sum::<i32>() as usize {
            return assert_valid_and_balanced(&members, sizes, &assigned);
        }
        for member in &mut members {
            member.owned = assigned[&member.id].clone();
            member.generation = Some(9);
            if member.id.ends_with("eager") {
                member.owned.clear();
            }
        }
    }
    panic!("the rebalances do not end: {members:?}");
}

/// Kafka's assignor moves two partitions back and forth in this group.
#[test]
fn consumer_90_sticky_ends_where_kafkas_does_not() {
    let all_of_b = Vec::from_iter((0..21).map(|id| format!("b-{id}"))).join(",");
    let members = [
        "m m1 - - 1 a a-0,a-2,a-4,a-6",
        "m m2 - - 1 a a-1,a-3,a-5",
        &format!("m m3 - - 1 b {all_of_b}"),
        "m m4 - - -1 a,b -",
        "m m5 - - -1 b -",
    ];
    check_sticky(
        members.map(member).into(),
        &[("a".into(), 7), ("b".into(), 21)].into(),
        ReplicaRacks::new,
    );
}

/// If the racks always counted, `m0` would give up `o-2` and `o-3` in turns.
#[test]
fn consumer_90_cooperative_rebalances_end_if_the_balance_needs_distant_partitions() {
    let members = [
        "m m0 - x 1 o o-3,o-4,o-5,o-6",
        "m m1 - z 1 e e-0,e-1,e-2,e-4,e-6",
        "m m2 - y 1 e,o e-3,e-5,e-7,e-13",
        "m m3 - - 1 e e-14,e-15,e-16,e-17,e-18",
        "m m4 - - 1 e e-8,e-9,e-10,e-11,e-12",
        "m m5-eager - y 1 o -",
    ];
    let mut racks_of_e = std::iter::repeat_n(ReplicaRacks::from(["x".into()]), 19);
    let racks = || racks_of_e.next().unwrap_or_else(|| ["x".into(), "y".into()].into());
    check_sticky(members.map(member).into(), &[("e".into(), 19), ("o".into(), 7)].into(), racks);
}

/// Some members own the partitions, and the others join. A few have racks, old claims, or claims of
/// topics that they no longer read.
#[test]
fn consumer_90_sticky_ends_balanced_in_random_groups() {
    let groups =
        std::env::var("MILENA_GROUPS").map_or(700, |count| count.parse().expect("a number"));
    for seed in 0..groups {
        let mut rng = SmallRng::seed_from_u64(seed);
        let names: Vec<Arc<str>> =
            ["a", "b", "c"][..rng.random_range(2..=3)].iter().map(|&n| n.into()).collect();
        let owners = rng.random_range(2..6);
        let is_disorderly = rng.random_bool(0.25);
        // Owners of one topic and new members with several make a partition move more than once.
        let mut members = Vec::from_iter((0..owners + rng.random_range(0..5)).map(|index| {
            GroupMember {
                id: format!("m{index}"),
                topics: if index < owners && !is_disorderly {
                    vec![Arc::clone(&names[rng.random_range(0..names.len())])]
                } else {
                    names.iter().filter(|_| rng.random_bool(0.7)).cloned().collect()
                },
                generation: Some(if is_disorderly { rng.random_range(1..3) } else { 2 }),
                rack: (is_disorderly && rng.random_bool(0.3))
                    .then(|| rng.random_range(0..3).to_string()),
                ..Default::default()
            }
        }));
        let subscribed = members.iter().flat_map(|member| member.topics.clone());
        let sizes: BTreeMap<_, _> =
            subscribed.map(|topic| (topic, rng.random_range(1..25))).collect();
        for (topic, size) in &sizes {
            let may_own = |index: &usize| is_disorderly || members[*index].topics.contains(topic);
            let candidates = Vec::from_iter((0..owners).filter(may_own));
            for id in (0..*size).filter(|_| !candidates.is_empty()) {
                for _ in 0..if is_disorderly { rng.random_range(0..3) } else { 1 } {
                    let owner = &mut members[candidates[rng.random_range(0..candidates.len())]];
                    owner.owned.push(TopicPartition::new(Arc::clone(topic), id));
                }
            }
        }
        check_sticky(members, &sizes, || [rng.random_range(0..3).to_string().into()].into());
    }
}
