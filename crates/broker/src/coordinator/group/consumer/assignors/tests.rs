//! Tests of the assignors.

use milena_protocol::Uuid;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

/// Topic numbers, each with its number of partitions.
type Topics = Vec<(u8, usize)>;

static NOTHING: PartitionSet = PartitionSet::new();

fn subscriber<'a>(topics: &Topics, target: &'a PartitionSet) -> Subscriber<'a> {
    let topics = topics.iter().map(|(topic, count)| (Uuid([*topic; 16]), *count)).collect();
    Subscriber { member_id: "", instance_id: None, topics, target }
}

/// Runs `uniform`, and checks that each subscribed partition goes to exactly one subscriber.
fn uniform(subscriptions: &[Topics], before: &[PartitionSet]) -> Vec<PartitionSet> {
    let before = before.iter().chain(std::iter::repeat(&NOTHING));
    let members: Vec<_> =
        subscriptions.iter().zip(before).map(|(topics, old)| subscriber(topics, old)).collect();
    let targets = assign(ConsumerGroupAssignor::Uniform, &members);
    for (member, target) in members.iter().zip(&targets) {
        assert!(target.iter().all(|(topic, number)| (*number as usize) < member.topics[topic]));
    }
    let total: usize = subscribers_by_topic(&members).keys().map(|(_, count)| count).sum();
    assert_eq!(targets.iter().flatten().count(), total);
    assert_eq!(targets.iter().flatten().copied().collect::<PartitionSet>().len(), total);
    targets
}

fn moves(before: &[PartitionSet], after: &[PartitionSet]) -> usize {
    before.iter().zip(after).map(|(before, after)| before.difference(after).count()).sum()
}

#[test]
fn coordinator_23_uniform_moves_only_what_must_move() {
    for (members, topics) in
        [(50, vec![(1, 200)]), (7, vec![(1, 9), (2, 31)]), (1_000, vec![(1, 10_000)])]
    {
        let total: usize = topics.iter().map(|(_, count)| count).sum();
        let first = uniform(&vec![topics.clone(); members - 1], &[]);
        let joined = uniform(&vec![topics.clone(); members], &first);
        assert_eq!(moves(&first, &joined), total / members);
        let left = uniform(&vec![topics.clone(); members - 2], &joined);
        assert_eq!(moves(&joined, &left), 0);
        for targets in [first, joined, left] {
            let each = total / targets.len();
            assert!(targets.iter().all(|target| (each..=each + 1).contains(&target.len())));
        }
    }
}

/// Tries all assignments of `partitions`, given by their topics. Returns the smallest sum of
/// squared counts.
fn best_balance(partitions: &[u8], subscriptions: &[Topics], counts: &mut [usize]) -> usize {
    let Some((topic, rest)) = partitions.split_first() else {
        return counts.iter().map(|count| count * count).sum();
    };
    let subscribers = (0..counts.len())
        .filter(|member| subscriptions[*member].iter().any(|(own, _)| own == topic));
    let balances = subscribers.map(|member| {
        counts[member] += 1;
        let balance = best_balance(rest, subscriptions, counts);
        counts[member] -= 1;
        balance
    });
    balances.min().unwrap()
}

#[test]
fn coordinator_23_uniform_is_as_even_as_subscriptions_allow() {
    let mut random = SmallRng::seed_from_u64(1);
    let mut targets = Vec::new();
    for _ in 0..500 {
        let topics: Topics = (0..4).map(|topic| (topic, random.random_range(1..4))).collect();
        let subscriptions: Vec<Topics> = (0..4)
            .map(|_| topics.iter().copied().filter(|_| random.random_bool(0.45)).collect())
            .collect();
        targets = uniform(&subscriptions, &targets);
        let partitions: Vec<u8> = targets.iter().flatten().map(|(topic, _)| topic.0[0]).collect();
        let balance: usize = targets.iter().map(|target| target.len().pow(2)).sum();
        assert_eq!(
            balance,
            best_balance(&partitions, &subscriptions, &mut [0; 4]),
            "{subscriptions:?}"
        );
        assert_eq!(uniform(&subscriptions, &targets), targets, "nothing moves without a reason");
    }
}

#[test]
fn coordinator_23_range_is_contiguous_and_copartitioned() {
    let topics = vec![(1, 6), (2, 6)];
    let members = [("b", None), ("a", None), ("c", Some("y")), ("d", Some("x"))].map(
        |(member_id, instance_id)| Subscriber {
            member_id,
            instance_id,
            ..subscriber(&topics, &NOTHING)
        },
    );
    let targets = assign(ConsumerGroupAssignor::Range, &members);
    let numbers: Vec<Vec<i32>> =
        targets.iter().map(|target| target.iter().map(|(_, n)| *n).collect()).collect();
    assert_eq!(numbers, [vec![5, 5], vec![4, 4], vec![2, 3, 2, 3], vec![0, 1, 0, 1]]);
}
