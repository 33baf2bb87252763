//! Fetches on distant and narrow links.

use super::*;
use crate::support::{Warnings, subscribe};

const MIB: usize = 1 << 20;

/// A consumer whose partitions have no end. The broker cuts its responses as Kafka does.
struct Reader {
    consumer: Consumer,
    batch_bytes: usize,
    /// `max_bytes` and the first `partition_max_bytes` of each fetch.
    sizes: Arc<Mutex<Vec<(usize, usize)>>>,
}

impl Reader {
    fn new(
        partitions: i32,
        batch_bytes: usize,
        broker_delay: Duration,
        set: &[(&str, &str)],
    ) -> Self {
        let mut consumer = Consumer::new(&vec![1; partitions as usize], set);
        let mut batch = BatchBuilder::new(Vec::new());
        batch.append(0, None, Some(&vec![0; batch_bytes]), &[]);
        let batch = batch.seal(Seal::default());
        let sizes = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&sizes);
        consumer.harness.peer.script(ApiKey::Fetch, move |asked, _| {
            let request: FetchRequest = asked.decode();
            let mut room = request.max_bytes as usize;
            let mut partitions = Vec::new();
            let Some(topic) = request.topics.first() else { return Reply::Nothing };
            noted
                .lock()
                .expect("no panic")
                .push((room, topic.partitions[0].partition_max_bytes as usize));
            for wanted in &topic.partitions {
                let least = if partitions.is_empty() { batch.len() } else { 0 };
                let size = room.min(wanted.partition_max_bytes as usize).max(least);
                let mut records = batch.repeat(size.div_ceil(batch.len()));
                for (offset, batch) in (wanted.fetch_offset..).zip(records.chunks_mut(batch.len()))
                {
                    batch[..8].copy_from_slice(&offset.to_be_bytes());
                }
                records.truncate(if size < batch.len() { 0 } else { size });
                room = room.saturating_sub(size);
                let partition_index = wanted.partition;
                let records = Some(records.into());
                partitions.push(PartitionData {
                    partition_index,
                    high_watermark: i64::MAX,
                    records,
                    ..Default::default()
                });
            }
            let topic = FetchableTopicResponse {
                topic_id: topic.topic_id,
                partitions,
                ..Default::default()
            };
            let response =
                asked.respond(&FetchResponse { responses: vec![topic], ..Default::default() });
            Reply::After(broker_delay, Box::new(response))
        });
        consumer.harness.peer.latency = ms(50);
        consumer.assign(&(0..partitions).map(|id| (id, 0)).collect::<Vec<_>>());
        Self { consumer, batch_bytes, sizes }
    }

    /// Reads for some time on a link with this rate. Returns the bytes of new records.
    fn read(&mut self, rate: usize, time: Duration) -> usize {
        let count = |consumer: &Consumer| consumer.read.values().map(Vec::len).sum::<usize>();
        let before = count(&self.consumer);
        self.consumer.harness.downlink_rate = Some(rate);
        self.consumer.run(time);
        assert!(self.consumer.errors.is_empty(), "{:?}", self.consumer.errors);
        assert!(
            self.consumer.read.values().all(|read| read.iter().copied().eq(0..read.len() as i64))
        );
        (count(&self.consumer) - before) * self.batch_bytes
    }

    fn sizes(&self) -> Vec<(usize, usize)> {
        self.sizes.lock().expect("no panic").clone()
    }
}

#[test]
fn consumer_76_fetch_grows_on_a_distant_link() {
    let mut reader = Reader::new(1, 100_000, ms(0), &[("fetch.max.bytes", "10000000")]);
    reader.read(500 * MIB, ms(500));
    let bytes = reader.read(500 * MIB, ms(500));
    assert!(bytes > 50 * MIB, "{bytes} bytes with {:?}", reader.sizes());
    assert!(reader.sizes().iter().all(|(total, _)| *total <= 10_000_000));
}

#[test]
fn consumer_76_fetch_stays_small_on_a_near_link() {
    let mut reader = Reader::new(1, 100_000, ms(0), &[]);
    reader.consumer.harness.peer.latency = ms(1);
    reader.read(500 * MIB, ms(50));
    assert!(
        reader.sizes().len() > 10 && reader.sizes().iter().all(|(_, partition)| *partition == MIB)
    );
}

#[test]
fn consumer_76_fetch_stays_small_for_a_slow_application() {
    let mut reader = Reader::new(1, 100_000, ms(0), &[]);
    reader.consumer.harness.advance(secs(2));
    assert!(
        reader.sizes().len() > 10 && reader.sizes().iter().all(|(_, partition)| *partition == MIB)
    );
}

#[test]
fn consumer_76_size_that_is_set_is_an_upper_limit() {
    for rate in [25_000, 500 * MIB] {
        let mut reader = Reader::new(1, 1_000, ms(0), &[("max.partition.fetch.bytes", "100000")]);
        reader.read(rate, if rate < MIB { secs(20) } else { secs(1) });
        let sizes = reader.sizes();
        assert!(
            sizes.len() > 3 && sizes.iter().all(|(_, partition)| *partition == 100_000),
            "{sizes:?}"
        );
        let (last_total, _) = sizes[sizes.len() - 1];
        assert_eq!(last_total < 100_000, rate < MIB, "only a narrow link gets less: {sizes:?}");
    }
}

/// 20,000 records of 1 kB are 100 ms away, behind a proxy that closes the connection at a larger
/// response.
#[test]
fn consumer_79_proxy_with_a_limit_for_responses_stops_no_consumer() {
    let large = "20000000";
    for (limit, partitions, settings) in [
        (2_000_000, 1, &[][..]),
        (2_000_000, 4, &[]),
        (1_046_528, 1, &[]),
        (100_000, 1, &[]),
        (2_000_000, 1, &[("max.partition.fetch.bytes", large)]),
        (2_000_000, 4, &[("max.partition.fetch.bytes", "1048576")]),
        (500_000, 1, &[("fetch.max.bytes", "1000000")]),
        (2_000_000, 1, &[("fetch.min.bytes", "3000000"), ("max.partition.fetch.bytes", large)]),
    ] {
        let mut reader = Reader::new(partitions, 1_000, ms(0), settings);
        let harness = &mut reader.consumer.harness;
        harness.peer.latency = ms(100);
        harness.downlink_closes_above = Some(limit);
        // Time for fetches of a third of the limit, and for some reconnects.
        let deadline = harness.now + ms(100) * (3 * 20_000_000 / limit) as u32 + secs(5);
        let mut bytes = 0;
        while bytes < 20_000_000 {
            let is_in_time = reader.consumer.harness.now < deadline;
            assert!(is_in_time, "{bytes} bytes at {limit} with {settings:?}: {:?}", reader.sizes());
            bytes += reader.read(500 * MIB, ms(200));
        }
    }
}

#[test]
fn consumer_79_fetches_grow_again_when_the_limit_is_gone() {
    let mut reader = Reader::new(1, 10_000, ms(0), &[("fetch.max.bytes", "4000000")]);
    reader.consumer.harness.downlink_closes_above = Some(100_000);
    assert!(reader.read(500 * MIB, secs(3)) > 0);
    reader.consumer.harness.downlink_closes_above = None;
    reader.read(500 * MIB, secs(4));
    assert!(
        reader.sizes().last().is_some_and(|(total, _)| *total > 2 * MIB),
        "{:?}",
        reader.sizes()
    );
}

#[test]
fn consumer_79_batch_above_the_limit_causes_a_warning() {
    let warnings = Warnings::default();
    let _guard = subscribe(warnings.clone());
    let mut reader = Reader::new(1, 200_000, ms(0), &[]);
    reader.consumer.harness.downlink_closes_above = Some(100_000);
    assert_eq!(reader.read(500 * MIB, secs(60)), 0);
    assert_eq!(
        warnings.0.lock().iter().filter(|text| text.contains("fetches keep failing")).count(),
        1
    );
}

#[test]
fn consumer_77_narrow_link_carries_new_records_of_all_partitions() {
    for (rate, batch_bytes) in
        [(25_000, 1_000), (25_000, 10_000), (25_000, 70_000), (200_000, 70_000)]
    {
        let mut reader = Reader::new(3, batch_bytes, ms(0), &[]);
        reader.read(rate, secs(15));
        let bytes = reader.read(rate, secs(120));
        assert!(bytes > rate * 120 * 85 / 100, "{bytes} bytes with {:?}", reader.sizes());
        let counts: Vec<_> = reader.consumer.read.values().map(Vec::len).collect();
        assert!(
            counts.len() == 3 && counts.iter().all(|count| *count > counts[0] / 2),
            "{counts:?}"
        );
    }
}

/// Such as a broker that reads from an object store.
#[test]
fn consumer_77_slow_broker_is_no_narrow_link() {
    let mut reader = Reader::new(1, 10_000, secs(3), &[]);
    assert!(reader.read(100 * MIB, secs(20)) > 4 * MIB, "{:?}", reader.sizes());
}

#[test]
fn consumer_77_large_fetch_is_given_up_when_the_link_falls() {
    let mut reader = Reader::new(1, 10_000, ms(0), &[("fetch.max.bytes", "10000000")]);
    reader.read(500 * MIB, ms(600));
    reader.read(50_000, secs(1));
    assert!(reader.read(50_000, secs(30)) > 500_000, "{:?}", reader.sizes());
}

/// ApiVersions, Metadata, ApiVersions, ListOffsets and Fetch, and the two connects.
#[test]
fn consumer_78_first_fetch_does_not_wait_for_a_handshake() {
    let mut consumer = Consumer::new(&[1], &[]);
    consumer.harness.peer.latency = ms(50);
    consumer.append(0, 1);
    consumer.handle.assign([(partition(0), StartAt::Beginning)].into());
    consumer.run(ms(7 * 50 + 20));
    assert_eq!(consumer.read.len(), 1, "{}", consumer.harness.peer.transcript());
}
