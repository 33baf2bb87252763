//! A short round: faults, recovery, and a check of all records.

use std::time::Duration;

use super::{Error, records, round};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_faults_once_and_in_order() -> Result<(), Error> {
    let folder = tempfile::tempdir()?;
    let cluster = round::start_cluster(folder.path(), 10).await?;
    let round = round::Round {
        number: 0,
        seed: 1,
        faults_for: Duration::from_secs(4),
        disk_hangs_for: Duration::from_millis(300),
        // This test may run on a slow machine, so it does not check how fast the brokers are. The command does.
        served_within: records::LIMIT,
    };
    let (totals, failures) = round.run(&cluster, folder.path()).await?;
    assert!(totals.faults > 1 && totals.acknowledged > 0 && totals.probes.served > 0, "{totals}");
    assert!(totals.read >= totals.acknowledged && totals.sent >= totals.read, "{totals}");
    assert_eq!(totals.failed, 0, "{failures:?}");
    Ok(())
}
