//! The lag of a group, and the reset of its offsets.

use milena::admin::{GroupLag, GroupState, ResetTarget};
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use milena_protocol::ApiKey;
use milena_protocol::messages::{ConsumerGroupDescribeRequest, ListGroupsRequest, ListedGroup};

use super::*;

fn partitions() -> impl Iterator<Item = TopicPartition> {
    (0..3).map(|id| TopicPartition::new("t", id))
}

/// The partitions 0 and 1 have five records each, and 2 has none. The group `g` has committed the
/// offset 2 in partition 0.
async fn stopped_group(broker: &Broker) -> Result<Admin, Box<dyn std::error::Error>> {
    produce(broker, 2, 0..10).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.alter_group_offsets("g", [(first(), 2)]).await?.all()?;
    Ok(admin)
}

#[tokio::test]
async fn lag_lists_written_partitions_without_a_commit() -> TestResult {
    let (broker, _dir) = broker(3).await?;
    let report = stopped_group(&broker).await?.describe_group_lag(["g", "absent"]).await?;
    assert!(report.end_errors.is_empty(), "{report:?}");
    let results: Vec<_> = report.groups.into_iter().map(|(_, group)| group).collect();
    let group = results[0].clone()?;
    let rows =
        group.partitions.iter().map(|(id, lag)| (id.partition, lag.committed, lag.end, lag.lag()));
    assert_eq!(Vec::from_iter(rows), [(0, Some(2), Some(5), Some(3)), (1, None, Some(5), None)]);
    assert_eq!((group.total(), group.is_total_partial()), (Some(3), true));
    assert_eq!(
        results[1].as_ref().err().and_then(milena::Error::code),
        Some(milena::ErrorCode::GROUP_ID_NOT_FOUND)
    );
    Ok(())
}

async fn lag_of_g(admin: &Admin) -> milena::Result<GroupLag> {
    admin.describe_group_lag(["g"]).await?.groups.one()
}

#[tokio::test]
async fn commit_beyond_the_end_is_marked() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..100).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.alter_group_offsets("g", [(first(), 500)]).await?.all()?;
    let group = lag_of_g(&admin).await?;
    assert!(group.partitions[&first()].is_beyond_end());
    assert_eq!(
        (group.total(), group.is_total_partial(), group.summary().partitions_beyond_end),
        (None, true, 1)
    );
    Ok(())
}

#[tokio::test]
async fn deleted_records_are_counted_apart_from_the_lag() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..1_000).await?;
    let admin = Admin::new(broker.bootstrap())?;
    admin.alter_group_offsets("g", [(first(), 5)]).await?.all()?;
    admin.delete_records([(first(), 990)]).await?.all()?;
    let summary = lag_of_g(&admin).await?.summary();
    assert_eq!(
        (summary.total, summary.deleted_unread, summary.is_partial()),
        (Some(10), 985, false)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_that_the_group_has_left_is_not_in_the_total() -> TestResult {
    for protocol in ["classic", "consumer"] {
        let (broker, _dir) = broker(3).await?;
        let admin = stopped_group(&broker).await?;
        admin.create_topic(NewTopic::new("new").partitions(1)).await?;
        admin.alter_group_offsets("g", [(TopicPartition::new("new", 0), 0)]).await?.all()?;
        assert_eq!(lag_of_g(&admin).await?.total(), Some(3), "without members, all topics count");
        let mut consumer = member(&broker).set("group.protocol", protocol).build()?;
        consumer.subscribe(["new"])?;
        let stable = async {
            loop {
                let _no_records =
                    tokio::time::timeout(Duration::from_millis(20), consumer.poll()).await;
                let group = lag_of_g(&admin).await?;
                let has_owner =
                    group.partitions.values().any(|partition| !partition.owners.is_empty());
                if has_owner && group.description.state == GroupState::Stable {
                    return Ok::<_, milena::Error>(group);
                }
            }
        };
        let group = tokio::time::timeout(LIMIT, stable).await??;
        let left = &group.partitions[&first()];
        assert_eq!((left.is_topic_unassigned, left.lag()), (true, Some(3)), "{protocol}");
        assert_eq!((group.total(), group.is_total_partial()), (Some(0), false), "{protocol}");
    }
    Ok(())
}

#[tokio::test]
async fn group_that_changes_its_type_is_described() -> TestResult {
    let cluster = EmbeddedCluster::builder().brokers(1).memory().start().await?;
    let admin = Admin::new(cluster.bootstrap())?;
    admin.create_topic(NewTopic::new("t").partitions(1)).await?;
    admin.alter_group_offsets("g", [(first(), 0)]).await?.all()?;
    let mut consumer = Consumer::builder(cluster.bootstrap())
        .group("g")
        .set("group.protocol", "consumer")
        .build()?;
    consumer.subscribe(["t"])?;
    let joined = async {
        while admin.describe_groups(["g"]).await?.one()?.members.is_empty() {
            let _no_records =
                tokio::time::timeout(Duration::from_millis(20), consumer.poll()).await;
        }
        Ok::<_, milena::Error>(())
    };
    tokio::time::timeout(LIMIT, joined).await??;
    let still_classic = InterceptAction::change::<ConsumerGroupDescribeRequest>(|response| {
        response.groups[0].error_code = milena::ErrorCode::GROUP_ID_NOT_FOUND;
    });
    let fault =
        cluster.intercept(Intercept::on(ApiKey::ConsumerGroupDescribe).times(1), still_classic)?;
    assert_eq!(admin.describe_groups(["g"]).await?.one()?.members.len(), 1);
    assert_eq!(fault.hits(), Some(1));
    Ok(())
}

#[tokio::test]
async fn group_of_two_coordinators_is_listed_once() -> TestResult {
    let cluster =
        EmbeddedCluster::builder().brokers(2).memory().session_timeout(LIMIT).start().await?;
    let add_group = InterceptAction::change::<ListGroupsRequest>(|response| {
        response.groups.push(ListedGroup { group_id: "moving".to_owned(), ..Default::default() });
    });
    let fault = cluster.intercept(Intercept::on(ApiKey::ListGroups), add_group)?;
    let groups = Admin::new(cluster.bootstrap())?.list_groups().await?.all()?.concat();
    assert_eq!(Vec::from_iter(groups.iter().map(|group| &*group.group_id)), ["moving"]);
    assert!(fault.hits() >= Some(2));
    Ok(())
}

#[tokio::test]
async fn reset_plan_stays_within_the_logs() -> TestResult {
    let (broker, _dir) = broker(3).await?;
    let admin = stopped_group(&broker).await?;
    admin.delete_records([(first(), 1)]).await?.all()?;
    for (target, expected) in [
        (ResetTarget::Earliest, &[1, 0, 0][..]),
        (ResetTarget::Latest, &[5, 5, 0]),
        (ResetTarget::Offset(3), &[3, 3, 0]),
        (ResetTarget::Timestamp(0), &[1, 0, 0]),
        (ResetTarget::Timestamp(i64::MAX), &[5, 5, 0]),
        (ResetTarget::Shift(1), &[3]),
        (ResetTarget::Shift(i64::MIN), &[1]),
    ] {
        let plan = admin.plan_offset_reset("g", partitions(), target).await?;
        assert_eq!(
            Vec::from_iter(plan.changes.iter().map(|change| change.new)),
            expected,
            "{target:?}"
        );
        assert_eq!(plan.changes[0].old, Some(2), "a plan has changed the offset");
    }
    Ok(())
}

#[tokio::test]
async fn applied_reset_creates_a_missing_group() -> TestResult {
    let (broker, _dir) = broker(3).await?;
    let admin = stopped_group(&broker).await?;
    let plan = admin.plan_offset_reset("new", partitions(), ResetTarget::Offset(4)).await?;
    plan.apply(&admin).await?.all()?;
    let group = admin.describe_group_lag(["new"]).await?.groups.one()?;
    assert_eq!((group.total(), group.is_total_partial()), (Some(2), false));
    Ok(())
}
