//! Partition readers that store their offsets in the same database transaction as their rows.

use std::pin::pin;
use std::time::Duration;

use milena::consumer::{GroupControl, OffsetReset, PartitionReader, StartAt};
use milena::processor::HandlerError;
use milena::{Consumer, ConsumerRecord, ConsumerRecords, TopicPartition};
use tokio::time::timeout;
use tokio_postgres::{Client, NoTls, Transaction};

use crate::config::Config;
use crate::database::insert;

/// Limits the wait for a database that does not answer at all.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn run(config: &Config, shutdown: impl Future) -> milena::Result<()> {
    let builder = Consumer::builder(&config.bootstrap).group("payments-exactly-once");
    let mut consumer =
        config.apply_settings(builder.auto_offset_reset(OffsetReset::None)).build()?;
    consumer.subscribe(["payments"])?;

    let mut partitions = consumer.into_partitions();
    let mut shutdown = pin!(shutdown);
    loop {
        let next = tokio::select! {
            next = partitions.next() => next?,
            _ = &mut shutdown => None,
        };
        let Some(mut reader) = next else { return partitions.close(Duration::from_secs(10)).await };

        // After an error the task drops its reader, and `next` returns a new one for the partition.
        let control = partitions.control();
        let url = config.database_url.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = reader.revoked() => {}
                result = copy(&mut reader, &control, &url) => if let Err(error) = result {
                    let partition = reader.topic_partition();
                    tracing::warn!("restarting the reader of {partition}: {error}");
                }
            }
        });
    }
}

async fn copy(
    reader: &mut PartitionReader,
    control: &GroupControl,
    url: &str,
) -> Result<(), HandlerError> {
    let mut client = timeout(DATABASE_TIMEOUT, connect(url)).await??;

    // The offset in the database decides where to start, whatever the group has committed.
    let stored =
        timeout(DATABASE_TIMEOUT, lock_offset(&client, reader.topic_partition())).await??;
    control.seek(reader.topic_partition(), stored.map_or(StartAt::Beginning, StartAt::Offset))?;

    while let Some(records) = reader.poll().await? {
        timeout(DATABASE_TIMEOUT, store(&mut client, reader.topic_partition(), &records)).await??;
    }
    Ok(())
}

async fn store(
    client: &mut Client,
    partition: &TopicPartition,
    polled: &ConsumerRecords,
) -> Result<(), HandlerError> {
    let mut transaction = client.transaction().await?;

    // Another owner of the partition may have stored some of these records in the meantime.
    let stored = lock_offset(transaction.client(), partition).await?.unwrap_or(0);
    let mut records = polled.iter().collect::<milena::Result<Vec<_>>>()?;
    records.retain(|record| record.offset >= stored);
    insert_or_reject(&mut transaction, &records).await?;

    let sql = "update offsets set next_offset = $3 where topic = $1 and partition = $2";
    let next_offset = stored.max(polled.next_offset);
    transaction.execute(sql, &[&&*partition.topic, &partition.partition, &next_offset]).await?;
    Ok(transaction.commit().await?)
}

/// Creates or locks the partition's row until the end of the transaction, and returns its offset.
async fn lock_offset(
    client: &Client,
    partition: &TopicPartition,
) -> Result<Option<i64>, tokio_postgres::Error> {
    let sql = "insert into offsets values ($1, $2) on conflict (topic, partition)
               do update set next_offset = offsets.next_offset returning next_offset";
    client.query_one(sql, &[&&*partition.topic, &partition.partition]).await?.try_get(0)
}

async fn connect(url: &str) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);

    // The server ends what this process has abandoned, for example because it is frozen.
    client.batch_execute("set statement_timeout = '10s'").await?;
    client.batch_execute("set idle_in_transaction_session_timeout = '10s'").await?;
    Ok(client)
}

/// Halves the records until each bad one is alone, and stores that one as a dead letter.
async fn insert_or_reject(
    transaction: &mut Transaction<'_>,
    all: &[ConsumerRecord],
) -> Result<(), HandlerError> {
    let mut parts = vec![all];
    while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
        // A failed statement aborts the whole transaction, unless it ran within a savepoint.
        let savepoint = transaction.savepoint("part").await?;
        let error = match insert(savepoint.client(), part).await {
            Ok(()) => {
                savepoint.commit().await?;
                continue;
            }
            Err(error) if error.is_permanent() => error.to_string(),
            Err(outage) => return Err(outage),
        };
        savepoint.rollback().await?;

        if let [bad] = part {
            let sql = "insert into dead_letters values ($1, $2, $3, $4, $5, $6)";
            let topic = &*bad.topic;
            let key = bad.key.as_deref();
            let value = bad.value.as_deref();
            transaction
                .execute(sql, &[&topic, &bad.partition, &bad.offset, &key, &value, &error])
                .await?;
        } else {
            let (first, second) = part.split_at(part.len() / 2);
            parts.extend([second, first]);
        }
    }
    Ok(())
}
