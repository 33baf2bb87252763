//! The lag of a group, and the reset of its offsets.

use milena::admin::ResetTarget;

use super::*;

fn partitions() -> impl Iterator<Item = TopicPartition> {
    (0..3).map(|id| TopicPartition::new("t", id))
}

/// The partitions 0 and 1 have five records each, and 2 has none. The group `g` has committed the offset 2 in partition 0.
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
    let rows = group.partitions.iter().map(|(id, lag)| (id.partition, lag.committed, lag.end, lag.lag()));
    assert_eq!(Vec::from_iter(rows), [(0, Some(2), Some(5), Some(3)), (1, None, Some(5), None)]);
    assert_eq!((group.total(), group.is_total_partial()), (Some(3), true));
    assert_eq!(
        results[1].as_ref().err().and_then(milena::Error::code),
        Some(milena::ErrorCode::GROUP_ID_NOT_FOUND)
    );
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
        assert_eq!(Vec::from_iter(plan.changes.iter().map(|change| change.new)), expected, "{target:?}");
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
