//! Compares the assignors with Kafka's. See `group_assignors/README.md`.

use std::{collections::BTreeMap, sync::Arc};

use milena_core::{
    cluster::TopicPartition,
    consumer::group::{
        AssignableTopics, Assignor, GroupMember, ReplicaRacks, decode_assignment, decode_subscription,
        encode_assignment, encode_subscription,
    },
};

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
    let [_, id, instance_id, rack, generation, topics, owned] = line.split(' ').collect::<Vec<_>>()[..]
    else {
        panic!("a member has six fields: {line}")
    };
    GroupMember {
        id: id.to_owned(),
        instance_id: optional(instance_id),
        topics: list(topics, |topic| topic.into()),
        owned: list(owned, partition),
        generation: Some(generation.parse().expect("a generation")).filter(|generation| *generation >= 0),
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
                let (owner, racks) = field.split_at(field.find(char::is_alphabetic).unwrap_or(field.len()));
                if let Ok(owner) = owner.parse::<usize>() {
                    let partitions = expected.get_mut(&members[owner].id).expect("each member has an entry");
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
    include_str!("group_assignors/golden.txt").trim_end().split("\n\n").map(Case::read)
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
            let (id, instance_id) = (member.id.clone(), member.instance_id.clone());
            let read = decode_subscription(id, instance_id, &sent, assignor).expect("a subscription");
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
            decode_subscription(String::new(), None, &sent.into(), Assignor::Range).expect("a subscription"),
            member
        );
    }
}
