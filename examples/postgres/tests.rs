//! Both programs with a real PostgreSQL and an embedded broker.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use milena::BoxError;
use milena_broker::{EmbeddedCluster, NewRecord};
use milena_interop::Postgres;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{interval, timeout};
use tokio_postgres::Client;

use crate::config::{Config, parse_limit};
use crate::{exactly_once, sink};

/// Much longer than any step of these tests.
const LIMIT: Duration = Duration::from_secs(120);
const PARTITIONS: i32 = 2;

/// Lets the next six inserts fail with an error of the server that no record has caused.
const FULL_DISK: &str = "
    create sequence inserts;
    create function fail() returns trigger language plpgsql as $$ begin
        if nextval('inserts') <= 6 then raise disk_full; end if;
        return null;
    end $$;
    create trigger full_disk before insert on payments execute function fail()";

/// Makes each insert of more than 300 rows outlast any `statement_timeout`.
const SLOW_LARGE_INSERTS: &str = "
    create function delay() returns trigger language plpgsql as $$ begin
        if (select count(*) from added) > 300 then perform pg_sleep(60); end if;
        return null;
    end $$;
    create trigger slow after insert on payments referencing new table as added
        execute function delay()";

struct Fixture {
    postgres: Postgres,
    cluster: EmbeddedCluster,
    /// The ids of the good records that were produced, and of the bad ones.
    good: Vec<String>,
    bad: Vec<String>,
}

impl Fixture {
    async fn start_or_skip(tables: &str) -> Result<Option<Self>> {
        let Some(postgres) = Postgres::start_or_skip()? else { return Ok(None) };
        let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
        cluster.create_topic("payments", PARTITIONS, 1).await?;
        cluster.create_topic("payments.dlq", 1, 1).await?;
        let fixture = Self { postgres, cluster, good: Vec::new(), bad: Vec::new() };
        fixture.connect().await?.batch_execute(tables).await?;
        Ok(Some(fixture))
    }

    fn config(&self, group: &str) -> Config {
        let settings =
            [("group.id", group), ("auto.commit.interval.ms", "50"), ("fetch.max.wait.ms", "50")];
        Config {
            bootstrap: self.cluster.bootstrap(),
            database_url: self.postgres.url(),
            max_dead_letters_in_a_row: Some(100),
            settings: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        }
    }

    async fn connect(&self) -> Result<Client> {
        let (client, connection) =
            tokio_postgres::connect(&self.postgres.url(), tokio_postgres::NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }

    /// Writes 20 records to each partition, of which four are bad, each in its own way.
    async fn produce(&mut self) -> Result<()> {
        for partition in 0..PARTITIONS {
            let mut records = Vec::new();
            for index in 0..20 {
                let id = format!("payment-{}", self.good.len() + self.bad.len());
                let (id, cents, ids) = match index {
                    0 => (id, "not a number", &mut self.bad),
                    7 => (id, "-1", &mut self.bad),
                    8 => (format!("{id}\0"), "1", &mut self.bad),
                    19 => (id.repeat(20), "1", &mut self.bad),
                    _ => (id, "1", &mut self.good),
                };
                ids.push(id.clone());
                records.push(NewRecord::new(id, cents));
            }
            self.cluster.produce("payments", partition, &records).await?;
        }
        self.good.sort();
        self.bad.sort();
        Ok(())
    }

    /// Writes only good records.
    async fn produce_good(&mut self, numbers: Range<usize>) -> Result<()> {
        let ids = Vec::from_iter(numbers.map(|number| format!("good-{number}")));
        let records = Vec::from_iter(ids.iter().map(|id| NewRecord::new(id.clone(), "1")));
        self.cluster.produce("payments", 0, &records).await?;
        self.good.extend(ids);
        self.good.sort();
        Ok(())
    }

    async fn dead_letters(&self) -> Result<Vec<String>> {
        let letters = self.cluster.records("payments.dlq").await?;
        Ok(sorted_texts(letters.iter().filter_map(|letter| letter.key.as_deref())))
    }

    async fn wait_for_commits(&self, group: &str) -> Result<()> {
        self.cluster.wait_for_group(group).members(1).caught_up().timeout(LIMIT).await?;
        Ok(())
    }

    async fn wait_until(&self, condition: &str) -> Result<()> {
        let client = self.connect().await?;
        let mut ticks = interval(Duration::from_millis(20));
        let wait = async {
            while !client.query_one(condition, &[]).await?.get::<_, bool>(0) {
                ticks.tick().await;
            }
            Ok(())
        };
        timeout(LIMIT, wait).await.with_context(|| format!("still false: {condition}"))?
    }

    /// Returns the sorted results of a query for one column of bytes.
    async fn select(&self, query: &str) -> Result<Vec<String>> {
        let rows = self.connect().await?.query(query, &[]).await?;
        Ok(sorted_texts(rows.iter().map(|row| row.get(0))))
    }

    async fn payments(&self) -> Result<Vec<String>> {
        self.select("select id::bytea from payments").await
    }

    async fn rejected(&self) -> Result<Vec<String>> {
        self.select("select key from dead_letters").await
    }
}

fn sorted_texts<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Vec<String> {
    let mut texts = Vec::from_iter(keys.map(|key| String::from_utf8_lossy(key).into_owned()));
    texts.sort();
    texts
}

/// Runs `steps` beside a program, and then shuts the program down.
async fn run_beside(
    program: impl AsyncFnOnce(&watch::Sender<()>) -> milena::Result<()>,
    steps: impl Future<Output = Result<()>>,
) -> Result<()> {
    let (shutdown, running) = watch::channel(());
    let steps = async move {
        let _running = running;
        steps.await
    };
    tokio::try_join!(async { Ok(Box::pin(program(&shutdown)).await?) }, Box::pin(steps)).map(drop)
}

/// The sink in a task of its own.
struct SpawnedSink {
    probes: SocketAddr,
    shutdown: oneshot::Sender<()>,
    task: JoinHandle<Result<(), BoxError>>,
}

impl SpawnedSink {
    async fn start(config: Config) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (shutdown, stopped) = oneshot::channel();
        let probes = listener.local_addr()?;
        Ok(Self { probes, shutdown, task: tokio::spawn(sink::run(config, listener, stopped)) })
    }

    async fn probe(&self, path: &str) -> Result<String> {
        let mut socket = TcpStream::connect(self.probes).await?;
        socket.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await?;
        let mut response = String::new();
        socket.read_to_string(&mut response).await?;
        Ok(response)
    }

    /// Waits until the readiness probe has this code and text. The liveness probe must pass all the
    /// time.
    async fn wait_for_readiness(&self, code: u16, text: &str) -> Result<()> {
        let mut ticks = interval(Duration::from_millis(20));
        let wait = async {
            loop {
                let liveness = self.probe("/live").await?;
                assert!(liveness.starts_with("HTTP/1.0 200"), "{liveness}");

                let readiness = self.probe("/ready").await?;
                if readiness.starts_with(&format!("HTTP/1.0 {code}")) && readiness.contains(text) {
                    return Ok(());
                }
                ticks.tick().await;
            }
        };
        timeout(LIMIT, wait)
            .await
            .with_context(|| format!("the probe has not answered {code} with `{text}`"))?
    }

    async fn stop(self) -> Result<()> {
        drop(self.shutdown);
        timeout(LIMIT, self.task).await??.map_err(|error| anyhow!(error))
    }
}

#[tokio::test]
async fn batches_09_sink_tells_bad_records_from_outages_of_postgres() -> Result<()> {
    let Some(mut fixture) = Fixture::start_or_skip(include_str!("sink.sql")).await? else {
        return Ok(());
    };
    let sink = SpawnedSink::start(fixture.config("g")).await?;
    fixture.produce().await?;
    fixture.wait_for_commits("g").await?;

    fixture.postgres.crash_and_restart()?;
    fixture.connect().await?.batch_execute(FULL_DISK).await?;
    fixture.produce().await?;
    fixture.wait_for_commits("g").await?;
    sink.stop().await?;

    assert_eq!(
        (fixture.payments().await?, fixture.dead_letters().await?),
        (fixture.good, fixture.bad)
    );
    Ok(())
}

#[tokio::test]
async fn batches_09_sink_keeps_its_records_after_a_migration_has_added_a_required_column()
-> Result<()> {
    let Some(mut fixture) = Fixture::start_or_skip(include_str!("sink.sql")).await? else {
        return Ok(());
    };
    let database = fixture.connect().await?;
    let sink = SpawnedSink::start(fixture.config("g")).await?;
    sink.wait_for_readiness(200, "working").await?;

    database.batch_execute("alter table payments add column currency text not null").await?;
    fixture.produce_good(0..1_000).await?;
    sink.wait_for_readiness(503, "records in a row have become dead letters").await?;
    sink.wait_for_readiness(503, "currency").await?;

    database.batch_execute("alter table payments alter column currency set default 'EUR'").await?;
    fixture.wait_for_commits("g").await?;
    sink.wait_for_readiness(200, "working").await?;
    sink.stop().await?;

    let dead_letters = fixture.dead_letters().await?;
    // The throttle may have let a few more pass before the repair.
    assert!((100..150).contains(&dead_letters.len()), "{}", dead_letters.len());
    fixture.good.retain(|id| !dead_letters.contains(id));
    assert_eq!(fixture.payments().await?, fixture.good);
    Ok(())
}

/// With the default limit, the second case would need more time than the test allows.
#[tokio::test]
async fn batches_09_sink_gets_past_more_bad_records_in_a_row_than_its_limit() -> Result<()> {
    let Some(mut fixture) = Fixture::start_or_skip(include_str!("sink.sql")).await? else {
        return Ok(());
    };

    for (variable, count) in [(None, 102), (Some("none"), 200)] {
        let malformed = vec![NewRecord::new("bad", "not a number"); count];
        fixture.cluster.produce("payments", 0, &malformed).await?;
        fixture.produce_good(count..count + 10).await?;

        let mut config = fixture.config("g");
        config.max_dead_letters_in_a_row = parse_limit(variable).map_err(|error| anyhow!(error))?;
        let sink = SpawnedSink::start(config).await?;
        fixture.wait_for_commits("g").await?;
        sink.wait_for_readiness(200, "working").await?;
        sink.stop().await?;
    }

    assert_eq!(fixture.dead_letters().await?.len(), 302);
    assert_eq!(fixture.payments().await?, fixture.good);
    Ok(())
}

#[tokio::test]
async fn batches_09_sink_stores_a_backlog_although_full_batches_reach_the_statement_timeout()
-> Result<()> {
    let tables = format!("{}{SLOW_LARGE_INSERTS}", include_str!("sink.sql"));
    let Some(mut fixture) = Fixture::start_or_skip(&tables).await? else { return Ok(()) };
    fixture.produce_good(0..2_000).await?;

    let mut config = fixture.config("g");
    config.database_url.push_str(" options='-c statement_timeout=500ms'");
    let sink = SpawnedSink::start(config).await?;
    sink.wait_for_readiness(503, "statement timeout").await?;
    fixture.wait_for_commits("g").await?;
    sink.stop().await?;

    assert_eq!(
        (fixture.payments().await?, fixture.dead_letters().await?),
        (fixture.good, Vec::new())
    );
    Ok(())
}

/// The database loses its rows in the restart, so the group's commits are ahead of it.
#[tokio::test]
async fn batches_10_readers_continue_at_the_offsets_in_postgres_after_an_outage() -> Result<()> {
    let tables = include_str!("exactly_once.sql");
    let Some(mut fixture) = Fixture::start_or_skip(tables).await? else { return Ok(()) };
    let config = fixture.config("g");
    let steps = async {
        fixture.produce().await?;
        fixture.wait_for_commits("g").await?;

        fixture.postgres.crash_and_restart()?;
        fixture.connect().await?.batch_execute("truncate payments, offsets, dead_letters").await?;
        fixture.connect().await?.batch_execute(FULL_DISK).await?;
        fixture.produce().await?;
        fixture.wait_for_commits("g").await
    };
    run_beside(async |shutdown| exactly_once::run(&config, shutdown.closed()).await, steps).await?;

    assert_eq!((fixture.payments().await?, fixture.rejected().await?), (fixture.good, fixture.bad));
    Ok(())
}

/// Members of two groups both take themselves for the owner of each partition, as a frozen member
/// and its successor do. A lock on the table holds them back until all have begun to store the same
/// records.
#[tokio::test]
async fn batches_10_two_owners_of_a_partition_store_each_record_once() -> Result<()> {
    let tables = include_str!("exactly_once.sql");
    let Some(mut fixture) = Fixture::start_or_skip(tables).await? else { return Ok(()) };
    let former = fixture.config("former");
    let new = fixture.config("new");
    let steps = async {
        let blocker = fixture.connect().await?;
        fixture.produce().await?;
        tokio::try_join!(fixture.wait_for_commits("former"), fixture.wait_for_commits("new"))?;

        blocker.batch_execute("begin; lock table payments").await?;
        fixture.produce().await?;
        let all_wait =
            format!("select count(*) >= {} from pg_locks where not granted", 2 * PARTITIONS);
        fixture.wait_until(&all_wait).await?;
        blocker.batch_execute("commit").await?;
        tokio::try_join!(fixture.wait_for_commits("former"), fixture.wait_for_commits("new"))
            .map(drop)
    };
    let both = async |shutdown: &watch::Sender<()>| {
        let run = |config| exactly_once::run(config, shutdown.closed());
        tokio::try_join!(run(&former), run(&new)).map(drop)
    };
    run_beside(both, steps).await?;

    assert_eq!((fixture.payments().await?, fixture.rejected().await?), (fixture.good, fixture.bad));
    Ok(())
}

#[test]
fn book_quotes_these_programs() {
    let sources = [
        include_str!("database.rs"),
        include_str!("exactly_once.rs"),
        include_str!("exactly_once.sql"),
        include_str!("sink.rs"),
        include_str!("sink.sql"),
    ];
    let sources = sources.concat().replace("pub(crate) ", "");
    let blocks = include_str!("../../docs/batches.md").split("```").skip(1).step_by(2);
    let samples = Vec::from_iter(blocks.filter_map(|block| block.split_once('\n')));
    assert!(!samples.is_empty());
    for (_language, sample) in samples {
        assert!(sources.contains(sample), "{sample}");
    }
}
