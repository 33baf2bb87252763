//! The PostgreSQL table of the sinks. Milena's sink uses this file too, so that both do the same
//! work in the database.

use tokio_postgres::{Client, Error, NoTls, Statement};

pub struct Table {
    client: Client,
    insert: Statement,
}

/// The rows of one insert, by column.
#[derive(Default)]
pub struct Rows<'a> {
    partitions: Vec<i32>,
    offsets: Vec<i64>,
    values: Vec<Option<&'a [u8]>>,
}

impl<'a> Rows<'a> {
    pub fn push(&mut self, partition: i32, offset: i64, value: Option<&'a [u8]>) {
        self.partitions.push(partition);
        self.offsets.push(offset);
        self.values.push(value);
    }
}

impl Table {
    /// Connects, and replaces the table of the previous run.
    pub async fn create(url: &str) -> Result<Self, Error> {
        let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
        tokio::spawn(connection);
        let create = "DROP TABLE IF EXISTS records;
            CREATE TABLE records (partition_id int, record_offset bigint, value bytea, PRIMARY KEY (partition_id, record_offset));
            CHECKPOINT";
        client.batch_execute(create).await?;
        let insert = "INSERT INTO records SELECT * FROM unnest($1::int[], $2::bigint[], \
            $3::bytea[]) ON CONFLICT DO NOTHING";
        let insert = client.prepare(insert).await?;
        Ok(Self { client, insert })
    }

    pub async fn insert(&self, rows: &Rows<'_>) -> Result<(), Error> {
        self.client.execute(&self.insert, &[&rows.partitions, &rows.offsets, &rows.values]).await?;
        Ok(())
    }

    /// Prints a line of results. The records are counted in the database.
    pub async fn print_results(&self, wall_s: f64, cpu_s: f64) -> Result<(), Error> {
        let totals =
            self.client.query_one("SELECT count(*), sum(length(value)) FROM records", &[]).await?;
        let records: i64 = totals.get(0);
        let bytes: i64 = totals.get(1);
        let rate = records as f64 / wall_s;
        let cpu_us = cpu_s * 1e6 / records as f64;
        println!(
            r#"{{"consumed":{records},"bytes":{bytes},"rec_per_s":{rate},"cpu_us_per_rec":{cpu_us}}}"#
        );
        Ok(())
    }
}
