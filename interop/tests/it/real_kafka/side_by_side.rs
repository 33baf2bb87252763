//! Kafka's tools and our admin client do the same on an Apache Kafka and on the embedded cluster.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use milena::admin::{
    ConfigAlteration, ConfigResource, ConfigSource, ElectionType, FeatureUpdate, GroupState,
    NewDelegationToken, NewPartitions, NewTopic, OffsetSpec, RaftVoterEndpoint,
    TopicPartitionReplica, TransactionFilter,
};
use milena::consumer::IsolationLevel;
use milena::metadata::Uuid;
use milena::security::Sasl;
use milena::{Admin, ClientConfig, Consumer, ErrorCode, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;
use milena_interop::tools;
use tokio::time::{Instant, interval};

use super::cluster::{AUTHORIZER, cluster, exclusive_cluster};
use crate::support::LIMIT;

async fn embedded() -> Result<EmbeddedCluster> {
    let builder = EmbeddedCluster::builder().session_timeout(Duration::from_secs(20));
    Ok(builder
        .configure(|config| {
            AUTHORIZER.iter().for_each(|(name, value)| config.set(name, value).expect(name));
        })
        .start()
        .await?)
}

/// Repeats a check until it holds. Kafka's brokers apply a change some time after its confirmation.
async fn eventually(what: &str, check: impl AsyncFn() -> milena::Result<bool>) -> Result<()> {
    let deadline = Instant::now() + LIMIT / 3;
    let mut ticks = interval(Duration::from_millis(20));
    loop {
        let outcome = check().await;
        if matches!(outcome, Ok(true)) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "{what}: {outcome:?}");
        ticks.tick().await;
    }
}

fn code<T>(result: milena::Result<T>) -> Option<ErrorCode> {
    result.err()?.code()
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_42_kafkas_tools_print_the_same_on_both() -> Result<()> {
    let Some(kafka) = exclusive_cluster().await.filter(|kafka| !kafka.is_too_old_for("4.4")) else {
        return Ok(());
    };
    let embedded = embedded().await?;
    let folder = tempfile::tempdir()?;
    let runner = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/java/Transcript.java"));
    let transcript = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/real_kafka/tools.txt");
    let arguments = [
        transcript,
        folder.path().to_str().context("the path is not UTF-8")?,
        "90",
        &kafka.bootstrap(),
        &embedded.bootstrap(),
    ];
    let output = tools::run_source(runner, &arguments, b"")?;
    ensure!(
        output.status.success(),
        "first Kafka, then ours:\n{}{}",
        String::from_utf8_lossy(&output.stdout),
        output.stderr
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_42_admin_calls_return_the_same_on_both() -> Result<()> {
    let Some(kafka) = cluster().await.filter(|kafka| !kafka.is_too_old_for("4.4")) else {
        return Ok(());
    };
    let embedded = embedded().await?;
    for bootstrap in [kafka.bootstrap(), embedded.bootstrap()] {
        let admin = Admin::new(&bootstrap)?;
        let at = TopicPartition::new("calls", 0);
        controllers(&admin).await?;
        let id = admin
            .create_topic(NewTopic::new("calls").assignments(vec![vec![1, 2]]))
            .wait_for_leaders()
            .await?
            .id;
        settings(&admin).await?;
        records(&admin, &bootstrap, &at).await?;
        members(&admin, &bootstrap).await?;
        transactions(&admin, &bootstrap, &at).await?;
        replicas(&admin, &at).await?;
        admin
            .create_partitions([NewPartitions::new("calls", 2).assignments(vec![vec![2, 3]])])
            .await?
            .one()?;
        eventually("the new partition", async || {
            Ok(admin.describe_topics_by_id([id]).await?.one()?.partitions.len() == 2)
        })
        .await?;
        admin.delete_topics_by_id([id]).await?.one()?;
        assert_eq!(
            code(admin.delete_topics_by_id([id]).await?.one()),
            Some(ErrorCode::UNKNOWN_TOPIC_ID)
        );
    }
    Ok(())
}

async fn controllers(admin: &Admin) -> Result<()> {
    assert_eq!(admin.describe_cluster().include_fenced_brokers().await?.brokers.len(), 3);
    assert_eq!(admin.describe_metadata_quorum().await?.voters.len(), 3);
    assert_eq!(admin.describe_features().await?.finalized["group.version"], 1);
    let update = async |level| {
        admin
            .update_features([("group.version", FeatureUpdate::Upgrade(level))])
            .validate_only(true)
            .await?
            .one()
    };
    update(1).await?;
    let endpoint = RaftVoterEndpoint::new("CONTROLLER", "localhost", 1);
    for (result, expected) in [
        (update(9).await, ErrorCode::INVALID_UPDATE_VERSION),
        (admin.add_raft_voter(9, Uuid([9; 16]), [endpoint]).await, ErrorCode::UNSUPPORTED_VERSION),
        (admin.remove_raft_voter(9, Uuid([9; 16])).await, ErrorCode::UNSUPPORTED_VERSION),
        (admin.unregister_broker(9).await, ErrorCode::BROKER_ID_NOT_REGISTERED),
        (admin.unregister_controller(9).await, ErrorCode::CONTROLLER_ID_NOT_REGISTERED),
        (
            admin.create_delegation_token(NewDelegationToken::default()).await.map(drop),
            ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
        ),
    ] {
        assert_eq!(code(result.clone()), Some(expected), "{result:?}");
    }
    Ok(())
}

async fn settings(admin: &Admin) -> Result<()> {
    for (resource, name, value, source) in [
        (ConfigResource::topic("calls"), "retention.ms", "86400000", ConfigSource::DynamicTopic),
        (ConfigResource::Broker(1), "max.connections.per.ip", "9999", ConfigSource::DynamicBroker),
        (
            ConfigResource::Group("calls".into()),
            "consumer.session.timeout.ms",
            "50000",
            ConfigSource::DynamicGroup,
        ),
        (
            ConfigResource::ClientMetrics("calls".into()),
            "match",
            "client_id=calls",
            ConfigSource::DynamicClientMetrics,
        ),
    ] {
        admin
            .incremental_alter_configs([ConfigAlteration::new(resource.clone()).set(name, value)])
            .await?
            .one()?;
        eventually(name, async || {
            let entries = admin.describe_configs([resource.clone()]).await?.one()?;
            let is_set = entries.iter().any(|entry| {
                (&*entry.name, entry.value.as_deref(), entry.source) == (name, Some(value), source)
            });
            Ok(is_set && admin.list_config_resources().await?.contains(&resource))
        })
        .await?;
    }
    eventually("the subscription", async || {
        Ok(!admin.list_client_metrics_resources().await?.is_empty())
    })
    .await
}

async fn records(admin: &Admin, bootstrap: &str, at: &TopicPartition) -> Result<()> {
    let producer = Producer::builder(bootstrap).build()?;
    for age in [20, 10, 30] {
        let timestamp = std::time::SystemTime::now() - Duration::from_mins(age);
        producer.send(Record::to("calls").value("v").timestamp(timestamp)).await?.await?;
    }
    assert_eq!(admin.list_offsets([(at.clone(), OffsetSpec::MaxTimestamp)]).await?.one()?, Some(1));
    assert_eq!(admin.delete_records([(at.clone(), 2)]).await?.one()?, 2);
    Ok(producer.close(LIMIT).await?)
}

async fn members(admin: &Admin, bootstrap: &str) -> Result<()> {
    let builder = Consumer::builder(bootstrap)
        .group("calls")
        .set("group.instance.id", "one")
        .set("group.protocol", "classic");
    let mut member = builder.set("auto.offset.reset", "earliest").build()?;
    member.subscribe(["calls"])?;
    member.poll().await?;
    member.mark_handled();
    // A static member stays in its group.
    member.close(LIMIT).await?;
    assert_eq!(
        code(admin.remove_members_from_group("calls", ["other"]).await?.one()),
        Some(ErrorCode::UNKNOWN_MEMBER_ID)
    );
    admin.remove_all_members_from_group("calls").await?.one()?;
    eventually("the empty group", async || {
        Ok(admin.describe_groups(["calls"]).await?.one()?.members.is_empty())
    })
    .await
}

async fn transactions(admin: &Admin, bootstrap: &str, at: &TopicPartition) -> Result<()> {
    let mut producer = Producer::builder(bootstrap)
        .set("transaction.timeout.ms", "600000")
        .transactional("calls")
        .build()
        .await?;
    let mut transaction = producer.begin().await?;
    transaction.send(Record::to("calls").value("open")).await?;
    let end = async |level| {
        admin.list_offsets([(at.clone(), OffsetSpec::Latest)]).isolation_level(level).await?.one()
    };
    eventually("the record", async || Ok(end(IsolationLevel::ReadUncommitted).await? == Some(4)))
        .await?;
    assert_eq!(end(IsolationLevel::ReadCommitted).await?, Some(3));
    let producers = admin.describe_producers([at.clone()]).broker(2).await?.one()?;
    let open = producers
        .iter()
        .find(|producer| producer.transaction_start_offset == Some(3))
        .context("none is open")?;
    let filter = TransactionFilter::default().states(["Ongoing"]).producer_ids([open.producer_id]);
    assert_eq!(admin.list_transactions(filter).await?.all()?.concat()[0].transactional_id, "calls");
    assert!(admin.describe_transactions(["calls"]).await?.one()?.partitions.contains(at));
    admin.abort_transaction(at.clone(), open).await?;
    eventually("the marker", async || Ok(end(IsolationLevel::ReadCommitted).await? == Some(5)))
        .await?;
    admin.force_terminate_transaction("calls").await?;
    ensure!(transaction.commit().await.is_err(), "the producer is not fenced");
    Ok(())
}

async fn replicas(admin: &Admin, at: &TopicPartition) -> Result<()> {
    let reassign = async |to| {
        admin
            .alter_partition_reassignments([(at.clone(), to)])
            .keep_replication_factor()
            .await?
            .one()
    };
    assert_eq!(code(reassign(None).await), Some(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS));
    assert_eq!(code(reassign(Some(vec![3])).await), Some(ErrorCode::INVALID_REPLICATION_FACTOR));
    reassign(Some(vec![3, 1])).await?;
    eventually("the move", async || {
        Ok(!admin.list_partition_reassignments().await?.contains_key(at))
    })
    .await?;
    eventually("the election", async || {
        admin.elect_leaders(ElectionType::Preferred, [at.clone()]).await?.one()?;
        Ok(admin.describe_topics(["calls"]).await?.one()?.partitions[0].leader == Some(3))
    })
    .await?;
    let replica = TopicPartitionReplica::new(at.clone(), 3);
    let path = admin.describe_log_dirs([3]).await?.one()?.remove(0).path;
    assert!(admin.describe_replica_log_dirs([replica.clone()]).await?.one()?[&path].size > 0);
    admin.alter_replica_log_dirs([(replica.clone(), path)]).await?.one()?;
    assert_eq!(
        code(admin.alter_replica_log_dirs([(replica, "/other".to_owned())]).await?.one()),
        Some(ErrorCode::LOG_DIR_NOT_FOUND)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_creates_renews_and_expires_a_token() -> Result<()> {
    let Some(kafka) = cluster().await else { return Ok(()) };
    // With KRaft, there are no delegation tokens before Kafka 3.6.
    if !kafka.is_before("3.3") && kafka.is_too_old_for("3.6") {
        return Ok(());
    }
    let admin = Admin::new(
        ClientConfig::new(kafka.bootstrap_of("LOGIN")).sasl(Sasl::plain("ada", "secret")),
    )?;
    let token =
        admin.create_delegation_token(NewDelegationToken::default().renewer("User:bob")).await?;
    assert_eq!(token.owner, "User:ada");
    eventually("the token", async || {
        Ok(admin.describe_delegation_tokens().await?.contains(&token))
    })
    .await?;
    let longer = Some(Duration::from_hours(48));
    eventually("the renewal", async || {
        Ok(admin.renew_delegation_token(token.hmac(), longer).await? > token.expiry_timestamp)
    })
    .await?;
    admin.expire_delegation_token(token.hmac(), None).await?;
    eventually("the expiry", async || Ok(admin.describe_delegation_tokens().await?.is_empty()))
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_changes_the_offsets_of_a_share_group() -> Result<()> {
    let Some(kafka) = cluster().await.filter(|kafka| !kafka.is_too_old_for("4.2")) else {
        return Ok(());
    };
    let admin = Admin::new(kafka.bootstrap())?;
    let at = TopicPartition::new("queue", 0);
    admin.create_topic(NewTopic::new("queue").partitions(1)).wait_for_leaders().await?;
    let start = async || {
        admin
            .list_share_group_offsets(["queue"])
            .await?
            .one()
            .map(|all| all.get(&at).map(|offset| offset.start_offset))
    };
    eventually("the offset", async || {
        admin.alter_share_group_offsets("queue", [(at.clone(), 0)]).await?.one()?;
        Ok(start().await? == Some(0))
    })
    .await?;
    assert_eq!(admin.describe_share_groups(["queue"]).await?.one()?.state, GroupState::Empty);
    assert_eq!(
        code(admin.describe_streams_groups(["queue"]).await?.one()),
        Some(ErrorCode::GROUP_ID_NOT_FOUND)
    );
    admin.delete_share_group_offsets("queue", ["queue"]).await?.one()?;
    eventually("the deletion", async || Ok(start().await?.is_none())).await
}
