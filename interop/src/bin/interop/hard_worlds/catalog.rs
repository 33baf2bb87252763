//! All worlds. The name of a world starts with its role.

use std::time::Duration;

use milena_interop::proxy::{Link, Outage};

use super::world::Role::{Consume, Produce, Transact};
use super::world::Step::{
    AwaitBrokerFault, AwaitResults, Close, CloseConnections, Freeze, GrowTopicTo, Kill,
    MovePartitions, RecreateTopic, Resume, SetLink, SetTopicConfig, Sleep, StallHandler, Start,
    Trickle,
};
use super::world::{BrokerFault, Burst, ClusterKind, Role, Step, World};

/// The default of Java and Milena, but not of librdkafka.
const IDEMPOTENT: &str = "enable.idempotence=true";
const IMPATIENT: &str = "enable.idempotence=true request.timeout.ms=4000";
const SMALL_TOPIC: &str = "max.message.bytes=100000";
const COOPERATIVE: &str = "partition.assignment.strategy=cooperative-sticky";
const KIP_848: &str = "group.protocol=consumer";
const MANUAL_COMMITS: &str = "enable.auto.commit=false";

/// The first record gives a producer its id and its connection.
const WARM_UP: [Step; 2] = [send(10), AwaitResults];
const TWO_MEMBERS: [Step; 3] = [Start(1), Trickle(5), AwaitResults];

pub(super) fn worlds() -> Vec<World> {
    [
        links(),
        outages(),
        limits(),
        forgotten_producers(),
        frozen_producers(),
        transactions(),
        groups(),
        copies(),
        broker_faults(),
    ]
    .concat()
}

fn links() -> Vec<World> {
    let world = |name| World::new(Produce, name);
    let changes =
        [uplink(2_000_000), uplink(30_000), distance(300), uplink(60_000), Link::default()];
    let changes = changes.map(|link| [SetLink(link), send(1500), Sleep(seconds(8))]).concat();
    vec![
        world("25kB/s").link(uplink(25_000)).then(&[send(2000)]),
        world("200kB/s").link(uplink(200_000)).then(&[send(16_000)]),
        world("200kB/s-12-partitions")
            .cluster_kind(ClusterKind::ThreeBrokers)
            .layout(12, 1)
            .link(uplink(200_000))
            .then(&[send(16_000)]),
        world("200kB/s-acks-0").producer("acks=0").link(uplink(200_000)).then(&[send(8000)]),
        world("turns-slow")
            .link(Link { fast_bytes: 20_000_000, ..uplink(25_000) })
            .then(&[send(22_000)]),
        world("link-changes")
            .cluster_kind(ClusterKind::ThreeBrokers)
            .producer(IDEMPOTENT)
            .layout(3, 1)
            .then(&changes),
        world("10kB/s-300ms-gzip")
            .producer("enable.idempotence=true compression.type=gzip")
            .link(Link { uplink: Some(10_000), downlink: Some(10_000), ..distance(300) })
            .then(&[send(800)]),
        world("300ms-small-buffer")
            .producer("enable.idempotence=true buffer.memory=524288")
            .layout(6, 1)
            .link(distance(300))
            .then(&[Step::Send(Burst { has_keys: true, ..burst(4000) })]),
        world("quota")
            .producer(IDEMPOTENT)
            .quota("producer_byte_rate", 100_000.0)
            .then(&[send(5000)]),
        world("quota-acks-0")
            .producer("acks=0")
            .quota("producer_byte_rate", 100_000.0)
            .then(&[send(4000)]),
    ]
}

fn outages() -> Vec<World> {
    let world = |name| World::new(Produce, name).layout(3, 1).producer(IMPATIENT).then(&WARM_UP);
    let disconnects = [Sleep(seconds(3)), CloseConnections].repeat(6);
    let moves = [Trickle(3), MovePartitions].repeat(3);
    vec![
        world("silent-link").then(&outage(Outage::Silent, 15)),
        world("silent-connections").then(&outage(Outage::OldConnectionsSilent, 15)),
        world("silent-connections-acks-1")
            .producer("acks=1")
            .then(&outage(Outage::OldConnectionsSilent, 10)),
        world("silent-leader")
            .cluster_kind(ClusterKind::ThreeBrokers)
            .then(&outage(Outage::FirstBrokerSilent, 15)),
        world("lost-responses").then(&lost_responses().repeat(3)),
        world("refused-connections").then(&refused_connections(15)),
        world("outage-beyond-timeout")
            .producer("enable.idempotence=true request.timeout.ms=4000 delivery.timeout.ms=10000")
            .then(&outage(Outage::Silent, 20)),
        world("disconnects-200kB/s").link(uplink(200_000)).then(&[send(4000)]).then(&disconnects),
        world("moving-partitions")
            .cluster_kind(ClusterKind::ThreeBrokers)
            .producer(IDEMPOTENT)
            .then(&moves)
            .then(&[Trickle(3)]),
    ]
}

fn limits() -> Vec<World> {
    let world = |name| World::new(Produce, name);
    let closes_above = |bytes| Link { max_request_bytes: Some(bytes), ..distance(20) };
    let small_records = [Step::Send(Burst { size: 500, ..burst(16_000) })];
    let equal_values = Step::Send(Burst { has_equal_values: true, ..burst(3000) });
    let huge_record = |size| Step::Send(Burst { size, ..burst(1) });
    let keyed = Step::Send(Burst { has_keys: true, ..burst(1000) });
    let compressed = |name, settings| {
        world(name).producer(settings).topic(SMALL_TOPIC).then(&[
            equal_values,
            AwaitResults,
            send(2000),
        ])
    };
    vec![
        world("proxy-limit-1MB").link(closes_above(1_046_528)).then(&small_records),
        world("proxy-limit-100kB")
            .producer("milena.batch.max.bytes=90000")
            .link(closes_above(100_000))
            .then(&small_records),
        world("broker-limit")
            .cluster_kind(ClusterKind::Strict)
            .link(distance(20))
            .then(&small_records),
        world("topic-limit").topic(SMALL_TOPIC).then(&[send(10_000)]),
        world("topic-limit-acks-0").producer("acks=0").topic(SMALL_TOPIC).then(&[send(10_000)]),
        world("topic-limit-acks-1").producer("acks=1").topic(SMALL_TOPIC).then(&[send(10_000)]),
        compressed("topic-limit-lz4", "enable.idempotence=true compression.type=lz4"),
        compressed(
            "topic-limit-zstd",
            "enable.idempotence=true compression.type=zstd batch.size=90000",
        ),
        compressed("topic-limit-snappy-acks-1", "acks=1 compression.type=snappy batch.size=90000"),
        world("topic-limit-shrinks").producer(IDEMPOTENT).link(distance(20)).then(&[
            send(5000),
            AwaitResults,
            SetTopicConfig("max.message.bytes", "50000"),
            Sleep(seconds(2)),
            send(5000),
        ]),
        world("too-large-records").producer(IDEMPOTENT).topic("max.message.bytes=500000").then(&[
            send(1000),
            huge_record(600_000),
            send(1000),
            huge_record(1_500_000),
            send(1000),
        ]),
        world("invalid-record")
            .producer(IDEMPOTENT)
            .topic("cleanup.policy=compact")
            .link(distance(20))
            .then(&[keyed, send(1), keyed]),
        world("invalid-record-acks-1")
            .producer("acks=1")
            .topic("cleanup.policy=compact")
            .link(distance(20))
            .then(&[keyed, send(1), keyed]),
    ]
}

fn forgotten_producers() -> Vec<World> {
    let world = |name| World::new(Produce, name).producer(IDEMPOTENT);
    let old_record = Step::Send(Burst { is_old: true, ..burst(1) });
    let idle = Sleep(seconds(5));
    vec![
        world("expired-id")
            .cluster_kind(ClusterKind::Strict)
            .topic("max.message.bytes=500000")
            .then(&[send(1), AwaitResults, idle, send(1200), AwaitResults, idle, send(1200)]),
        world("expired-by-timestamp").topic(SMALL_TOPIC).link(distance(50)).then(&[
            send(3000),
            old_record,
            AwaitResults,
            idle,
            send(3000),
        ]),
        world("recreated-topic").layout(3, 1).then(&[
            Trickle(2),
            AwaitResults,
            RecreateTopic(3),
            send(2000),
            Trickle(3),
        ]),
    ]
}

/// The connection closes while the process is frozen. Without retries, a record fails if the client
/// does not notice that in time.
fn frozen_producers() -> Vec<World> {
    let world = |name, settings| World::new(Produce, name).producer(settings).then(&WARM_UP);
    let freeze = [Freeze, Sleep(millis(100)), CloseConnections, Sleep(millis(300))];
    let sends_after = [&freeze[..], &[send(1), Resume, AwaitResults]].concat().repeat(10);
    let sends_before =
        [&[send(1), Sleep(millis(50))], &freeze[..], &[Resume, AwaitResults]].concat().repeat(10);
    vec![
        world("frozen", "retries=0").then(&sends_after),
        world("frozen-without-linger", "retries=0 linger.ms=0").then(&sends_after),
        world("frozen-in-linger", "retries=0 linger.ms=200").then(&sends_before),
        world("frozen-in-flight", IMPATIENT).link(distance(300)).then(&[
            send(2000),
            Sleep(millis(500)),
            Freeze,
            Trickle(10),
            Resume,
        ]),
    ]
}

fn transactions() -> Vec<World> {
    let world = |name| World::new(Transact, name).then(&WARM_UP);
    let short_timeout = "transaction.timeout.ms=8000";
    vec![
        world("50kB/s-200ms")
            .link(Link { uplink: Some(50_000), ..distance(200) })
            .then(&[send(500); 5]),
        world("topic-limit").topic(SMALL_TOPIC).link(distance(20)).then(&[send(2000); 4]),
        world("lost-responses").then(&lost_responses().repeat(3)),
        world("silent-connections")
            .producer(IMPATIENT)
            .then(&outage(Outage::OldConnectionsSilent, 15)),
        world("frozen-beyond-timeout").producer(short_timeout).then(&[
            Trickle(2),
            Freeze,
            Sleep(seconds(12)),
            Resume,
            Trickle(3),
        ]),
        world("outage-beyond-timeout").producer(short_timeout).then(&refused_connections(12)),
        world("expired-id")
            .cluster_kind(ClusterKind::Strict)
            .then(&[Sleep(seconds(12)), Trickle(3)]),
    ]
}

fn groups() -> Vec<World> {
    let world = |name, settings| World::new(Consume, name).consumer(settings);
    let pair = |name, settings| world(name, settings).then(&TWO_MEMBERS);
    let changes = [Trickle(3), Close, Trickle(3), Start(0), Trickle(3), Start(2), Trickle(3)];
    let downlink = Link { downlink: Some(50_000), ..distance(100) };
    vec![
        world("50kB/s", "").link(downlink).then(&[send(2000)]),
        world("300ms-manual-commits", MANUAL_COMMITS)
            .link(distance(300))
            .then(&[send(3000), Trickle(20)]),
        // Kafka never returns a batch that exceeds the quota of its whole window, which is about
        // 10 s.
        world("quota", "")
            .feeder("milena.batch.max.bytes=100000")
            .quota("consumer_byte_rate", 50_000.0)
            .then(&[send(5000)]),
        world("small-fetch-limits", "max.partition.fetch.bytes=2000").then(&[
            send(500),
            Step::Send(Burst { size: 900_000, ..burst(2) }),
            send(500),
        ]),
        pair("members-change", "").then(&changes),
        pair("members-change-cooperative", COOPERATIVE).then(&changes),
        pair("members-change-kip-848", KIP_848).then(&changes),
        pair("frozen-member", COOPERATIVE).then(&frozen_member()),
        pair("frozen-member-kip-848", KIP_848).then(&frozen_member()),
        pair("killed-static-member", "group.instance.id=member-{member}").then(&[
            Kill,
            Trickle(2),
            Start(0),
            Trickle(3),
        ]),
        pair("stalled-handler", "max.poll.interval.ms=10000")
            .then(&[StallHandler(seconds(16)), Trickle(22)]),
        pair("lost-responses", MANUAL_COMMITS).then(&lost_responses().repeat(3)),
        pair("silent-link", "").then(&outage(Outage::Silent, 15)),
        pair("refused-connections-kip-848", KIP_848).then(&refused_connections(15)),
        pair("topic-grows-and-moves", "metadata.max.age.ms=3000")
            .cluster_kind(ClusterKind::ThreeBrokers)
            .then(&[GrowTopicTo(6), Trickle(5), MovePartitions, Trickle(5)]),
    ]
}

fn copies() -> Vec<World> {
    let pair = |name, settings| World::new(Role::Copy, name).consumer(settings).then(&TWO_MEMBERS);
    let static_members =
        "partition.assignment.strategy=cooperative-sticky group.instance.id=member-{member}";
    vec![
        World::new(Role::Copy, "200ms").link(distance(200)).then(&[send(2000), Trickle(10)]),
        pair("frozen-member", COOPERATIVE).then(&frozen_member()),
        pair("killed-member-kip-848", KIP_848).then(&[
            Trickle(1),
            Kill,
            Trickle(3),
            Start(0),
            Trickle(5),
        ]),
        pair("stalled-handler", "max.poll.interval.ms=10000")
            .then(&[StallHandler(seconds(16)), Trickle(22)]),
        pair("static-members-lost-responses", static_members)
            .then(&[Start(2)])
            .then(&lost_responses().repeat(3)),
    ]
}

fn broker_faults() -> Vec<World> {
    let world = |role, name: &str, fault| {
        let world =
            World::new(role, &format!("fault-{name}")).cluster_kind(ClusterKind::Faulty(fault));
        world
            .layout(2, 3)
            .topic("min.insync.replicas=2")
            .then(&WARM_UP)
            .then(&[AwaitBrokerFault, Trickle(3)])
    };
    vec![
        world(Produce, "restart", BrokerFault::Restart).producer(IDEMPOTENT),
        world(Consume, "restart", BrokerFault::Restart).consumer(KIP_848),
        world(Role::Copy, "restart", BrokerFault::Restart).consumer(COOPERATIVE),
        world(Produce, "kill", BrokerFault::Kill).producer(IDEMPOTENT),
        world(Produce, "kill-acks-1", BrokerFault::Kill).producer("acks=1"),
        world(Transact, "kill", BrokerFault::Kill),
        world(Consume, "kill", BrokerFault::Kill).consumer(COOPERATIVE),
        world(Produce, "freeze", BrokerFault::Freeze).producer(IDEMPOTENT),
        world(Produce, "freeze-acks-1", BrokerFault::Freeze).producer("acks=1"),
        world(Role::Copy, "freeze", BrokerFault::Freeze).consumer(KIP_848),
        world(Produce, "kill-all", BrokerFault::KillAll).producer(IDEMPOTENT),
        world(Transact, "kill-all", BrokerFault::KillAll),
        // Three brokers may need longer than the session timeout to start.
        world(Consume, "kill-all", BrokerFault::KillAll).allow_session_timeout(),
    ]
}

/// Longer than the session timeout.
fn frozen_member() -> [Step; 5] {
    [Trickle(1), Freeze, Trickle(16), Resume, Trickle(5)]
}

fn outage(outage: Outage, seconds: u32) -> [Step; 5] {
    let link = Link { outage: Some(outage), ..Link::default() };
    [Trickle(2), SetLink(link), Trickle(seconds), SetLink(Link::default()), Trickle(3)]
}

fn lost_responses() -> Vec<Step> {
    let mut steps = outage(Outage::ResponsesSilent, 2).to_vec();
    steps.insert(3, CloseConnections);
    steps
}

fn refused_connections(seconds: u32) -> Vec<Step> {
    let mut steps = outage(Outage::Refused, seconds).to_vec();
    steps.insert(2, CloseConnections);
    steps
}

fn uplink(bytes_per_second: u32) -> Link {
    Link { uplink: Some(bytes_per_second), ..Link::default() }
}

fn distance(round_trip_ms: u64) -> Link {
    Link { round_trip: millis(round_trip_ms), ..Link::default() }
}

const fn burst(count: usize) -> Burst {
    Burst { count, size: 1000, has_equal_values: false, has_keys: false, is_old: false }
}

const fn send(count: usize) -> Step {
    Step::Send(burst(count))
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}
