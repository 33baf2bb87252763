//! The natural ways to write a handler compile for both kinds of processors, and their runs can be
//! spawned.

use milena::processor::{Batch, HandlerError, Order};
use milena::{BoxError, ConsumerRecord};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;

type Spawned = JoinHandle<milena::Result<()>>;

/// Counts the records that it has stored.
struct App(watch::Sender<usize>);

impl App {
    async fn insert(&self, records: &[ConsumerRecord]) -> Result<(), BoxError> {
        tokio::task::yield_now().await;
        self.0.send_modify(|stored| *stored += records.len());
        Ok(())
    }

    async fn store(&self, batch: Batch) -> Result<(), HandlerError> {
        Ok(milena::dependency(self.insert(&batch)).await?)
    }

    async fn store_one(&self, record: ConsumerRecord) -> Result<(), HandlerError> {
        Ok(milena::dependency(self.insert(&[record])).await?)
    }

    async fn run_batches(&self, consumer: GroupConsumer) -> milena::Result<()> {
        consumer.process_batches().run(async |batch| self.store(batch).await).await
    }

    async fn run_records(&self, consumer: GroupConsumer) -> milena::Result<()> {
        consumer.process(Order::ByKey).run(async |record| self.store_one(record).await).await
    }
}

trait Sink: Send + Sync + 'static {
    fn write(
        &self,
        records: &[ConsumerRecord],
    ) -> impl Future<Output = Result<(), BoxError>> + Send;
}

impl Sink for App {
    async fn write(&self, records: &[ConsumerRecord]) -> Result<(), BoxError> {
        self.insert(records).await
    }
}

fn spawn_generic(consumer: GroupConsumer, sink: Arc<impl Sink>) -> Spawned {
    tokio::spawn(async move {
        consumer.process_batches().run(async |batch| Ok(sink.write(&batch).await?)).await
    })
}

const SHAPES: &[fn(GroupConsumer, Arc<App>) -> Spawned] = &[
    // The form of the README.
    |consumer, app| {
        tokio::spawn(async move {
            consumer
                .process_batches()
                .run_until(std::future::pending::<()>(), async |batch| {
                    Ok(milena::dependency(app.insert(&batch)).await?)
                })
                .await
        })
    },
    |consumer, app| {
        tokio::spawn(async move {
            let processor = consumer.process(Order::ByKey);
            processor.run(async |record| Ok(milena::dependency(app.insert(&[record])).await?)).await
        })
    },
    // A method on `&self`.
    |consumer, app| tokio::spawn(async move { app.run_batches(consumer).await }),
    |consumer, app| tokio::spawn(async move { app.run_records(consumer).await }),
    |consumer, app| {
        tokio::spawn(async move { consumer.process_batches().run(|batch| app.store(batch)).await })
    },
    |consumer, app| {
        tokio::spawn(async move {
            consumer.process(Order::ByKey).run(|record| app.store_one(record)).await
        })
    },
    // An `Arc` that is cloned into a block.
    |consumer, app| {
        tokio::spawn(consumer.process_batches().run(move |batch| {
            let app = Arc::clone(&app);
            async move { app.store(batch).await }
        }))
    },
    |consumer, app| {
        tokio::spawn(consumer.process(Order::ByKey).run(move |record| {
            let app = Arc::clone(&app);
            async move { app.store_one(record).await }
        }))
    },
    // A closure with mutable state that its future does not borrow.
    |consumer, app| {
        let mut calls = 0;
        tokio::spawn(consumer.process(Order::ByKey).run(move |record| {
            calls += 1;
            assert!(calls > 1, "a panic before the future exists is part of this test");
            let app = Arc::clone(&app);
            async move { app.store_one(record).await }
        }))
    },
    // A batch that moves to another thread.
    |consumer, app| {
        tokio::spawn(consumer.process_batches().run(move |batch| {
            let app = Arc::clone(&app);
            async move {
                tokio::task::spawn_blocking(move || milena::blocking::wait(app.store(batch)))
                    .await?
            }
        }))
    },
    spawn_generic,
];

#[tokio::test(flavor = "multi_thread")]
async fn processor_27_each_natural_handler_runs_in_a_spawned_task() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    produce(&broker, 1, 0..5).await?;

    let mut runs = Vec::new();
    for (index, spawn) in SHAPES.iter().enumerate() {
        let mut consumer = member(&broker).set("group.id", &format!("shape-{index}")).build()?;
        consumer.subscribe(["t"])?;
        let (sender, stored) = watch::channel(0);
        runs.push((consumer.control(), stored, spawn(consumer, Arc::new(App(sender)))));
    }

    for (control, mut stored, run) in runs {
        timeout(LIMIT, stored.wait_for(|stored| *stored >= 5)).await??;
        control.close();
        timeout(LIMIT, run).await???;
        assert_eq!(*stored.borrow(), 5);
    }
    broker.shutdown().await?;
    Ok(())
}
