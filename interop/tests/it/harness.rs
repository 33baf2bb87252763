//! Tests of this test library with a real Kafka only.

use anyhow::{Context as _, Result};
use milena_interop::{RealKafka, tools};

#[test]
fn console_programs_and_dump_log_segments_work() -> Result<()> {
    let Some(kafka) = RealKafka::shared_or_skip(1) else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    tools::create_topic(&bootstrap, "lines", 1, 1)?;
    tools::console_producer(&bootstrap, "lines", "one\ntwo\nthree\n", &[])?;
    assert_eq!(tools::console_consumer(&bootstrap, "lines", 3, &[])?, "one\ntwo\nthree\n");
    let log = kafka.log_dir(1).join("lines-0").join("00000000000000000000.log");
    let dump = tools::dump_log_segments(&[&log])?;
    assert!(dump.contains("payload: three"), "{dump}");

    let torn = tempfile::tempdir()?;
    let torn_log = torn.path().join("00000000000000000000.log");
    let mut bytes = std::fs::read(&log)?;
    let at = bytes
        .windows(5)
        .position(|window| window == b"three")
        .context("the log does not contain the record")?;
    bytes[at] ^= 1;
    std::fs::write(&torn_log, bytes)?;
    assert!(tools::dump_log_segments(&[&torn_log]).is_err(), "a wrong checksum is not reported");
    Ok(())
}

/// The process and the data of a broker must not remain after a test, even if the test fails.
#[test]
fn dropped_cluster_leaves_no_process_and_no_data() -> Result<()> {
    let Some(shared) = RealKafka::shared_or_skip(1) else { return Ok(()) };
    let kafka = RealKafka::builder().start()?;
    let data = kafka.log_dir(1);
    let port = kafka.port(1);
    assert!(data.is_dir());
    drop(kafka);
    assert!(!data.exists());
    assert!(std::net::TcpStream::connect(("127.0.0.1", port)).is_err());
    assert!(shared.log_dir(1).is_dir(), "another cluster is not affected");
    std::net::TcpStream::connect(("127.0.0.1", shared.port(1)))?;
    assert_eq!(RealKafka::shared_or_skip(1).map(RealKafka::bootstrap), Some(shared.bootstrap()));
    Ok(())
}
