//! Embedded brokers in a process of their own, whose CPU time and memory can be measured.

use std::io;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use milena_bench_programs::Process;
use milena_broker::EmbeddedCluster;
use tempfile::TempDir;

use crate::program::Program;
use crate::workload::Cluster;

/// Dropping it kills the process.
pub struct Broker {
    pub process: Process,
    pub bootstrap: String,
    _program: milena_interop::Program,
    _data: Option<TempDir>,
}

impl Broker {
    pub fn in_memory() -> Result<Self> {
        Self::start(1, None)
    }

    pub fn on_disk(brokers: i32) -> Result<Self> {
        Self::start(brokers, Some(tempfile::tempdir()?))
    }

    pub fn cluster(&self) -> Cluster {
        Cluster { bootstrap: self.bootstrap.clone(), processes: vec![self.process] }
    }

    fn start(brokers: i32, data: Option<TempDir>) -> Result<Self> {
        let folder = data.iter().map(|data| format!("--data={}", data.path().display()));
        let mut program = milena_interop::Program::start(
            Program::own("all").option("serve", brokers).args(folder).command(),
        )?;
        let line = program.wait_for(|_| true)?;
        let (id, bootstrap) = line.split_once(' ').context("the broker has printed no address")?;
        Ok(Self {
            process: Process(id.parse()?),
            bootstrap: bootstrap.to_owned(),
            _program: program,
            _data: data,
        })
    }
}

/// The main function of that process.
pub fn serve(brokers: i32, data: Option<PathBuf>) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let builder = data
        .into_iter()
        .fold(EmbeddedCluster::builder().brokers(brokers), |builder, data| builder.data_dir(data));
    let cluster = runtime.block_on(builder.runtime(runtime.handle().clone()).start())?;
    println!("{} {}", std::process::id(), cluster.bootstrap());
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(runtime.block_on(cluster.shutdown())?)
}
