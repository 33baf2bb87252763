//! [`ScriptProducer`]: the steps of the producer `p`.
//!
//! It polls only when it flushes, so the number of queued records does not depend on timing.
//! Neither must the records that meet an error, although the clients form different batches. So a
//! fault begins after a flush, and an error that fails records lasts until the next one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::producer::{
    BaseProducer, BaseRecord, DeliveryResult, Producer, ProducerContext, PurgeConfig,
};
use rdkafka::{ClientConfig, ClientContext, Message};

use super::host::{Host, HostCall, topic_and_index};
use super::wait::{STUCK_TIMEOUT, Stuck, wait_for};
use super::words::{parse_number, show_error, show_partition_count, show_result};

struct DeliveryRecorder {
    message_timeout: Duration,
    /// The results that are not reported yet, by the number of the record.
    results: Mutex<BTreeMap<usize, String>>,
}

impl ClientContext for DeliveryRecorder {}

impl ProducerContext for DeliveryRecorder {
    type DeliveryOpaque = Box<(usize, Instant)>;

    fn delivery(&self, result: &DeliveryResult<'_>, opaque: Self::DeliveryOpaque) {
        let (number, sent_at) = *opaque;
        let result = match result {
            Ok(message) => {
                format!("{}{}={}", message.topic(), message.partition(), message.offset())
            }
            Err((error, _)) => match error.rdkafka_error_code() {
                // A loaded machine can make a timeout late, but never early.
                Some(RDKafkaErrorCode::MessageTimedOut)
                    if sent_at.elapsed() < self.message_timeout =>
                {
                    format!("timed out after only {:?}", sent_at.elapsed())
                }
                Some(RDKafkaErrorCode::PurgeQueue | RDKafkaErrorCode::PurgeInflight) => {
                    "purged".to_owned()
                }
                _ => show_error(error),
            },
        };
        assert!(
            self.results.lock().insert(number, result).is_none(),
            "record {number} has two results"
        );
    }
}

pub(super) struct ScriptProducer {
    producer: BaseProducer<DeliveryRecorder>,
    host: Host,
    sent_count: usize,
    unreported_count: usize,
    is_in_outage: bool,
}

impl ScriptProducer {
    pub(super) fn new(config: &ClientConfig, host: &Host) -> Self {
        let message_timeout = config
            .get("message.timeout.ms")
            .map_or(Duration::MAX, |millis| Duration::from_millis(parse_number(millis)));
        let context = DeliveryRecorder { message_timeout, results: Mutex::default() };
        let producer = config
            .clone()
            .set("client.id", "p")
            .create_with_context(context)
            .expect("valid properties");
        Self {
            producer,
            host: host.clone(),
            sent_count: 0,
            unreported_count: 0,
            is_in_outage: false,
        }
    }

    pub(super) fn run_step(&mut self, step: &[&str]) -> Result<(), Stuck> {
        if !matches!(step[0], "send" | "sleep" | "purge" | "time-out" | "commit") {
            self.flush()?;
        }
        match *step {
            ["flush"] => {}
            ["send", target, size] => self.send(target, parse_number(size)),
            ["grow", ref topic @ ..] => {
                self.host.grow();
                let client = self.producer.client();
                let metadata = client.fetch_metadata(topic.first().copied(), STUCK_TIMEOUT);
                self.host.observe("p partitions", show_partition_count(metadata));
            }
            ["sleep", millis] => std::thread::sleep(Duration::from_millis(parse_number(millis))),
            ["fail", api, error, times] => {
                self.host.fail_requests("p", api, error, Some(parse_number(times)));
            }
            ["reject", error, target] => {
                self.host.fail_requests("p", "Produce", error, None);
                self.send(target, 10);
                self.report_results()?;
                self.flush()?;
            }
            ["outage", error] => {
                self.host.fail_requests("p", "Produce", error, None);
                self.is_in_outage = true;
            }
            ["time-out"] if self.producer.context().message_timeout < STUCK_TIMEOUT => {
                self.report_results()?;
            }
            ["purge"] if self.is_in_outage => {
                self.producer.purge(PurgeConfig::default().queue().inflight());
                self.report_results()?;
            }
            ["time-out" | "purge"] => {}
            ["init"] => {
                self.host
                    .observe("p init", show_result(self.producer.init_transactions(STUCK_TIMEOUT)));
            }
            ["begin"] => {
                self.host.observe("p begin", show_result(self.producer.begin_transaction()));
            }
            ["commit"] => {
                self.host.observe(
                    "p commit",
                    show_result(self.producer.commit_transaction(STUCK_TIMEOUT)),
                );
            }
            ["abort"] => {
                self.host.observe(
                    "p abort",
                    show_result(self.producer.abort_transaction(STUCK_TIMEOUT)),
                );
            }
            ["logs"] => {
                for (partition, values) in
                    self.host.query::<BTreeMap<String, Vec<String>>>(HostCall::ReadLogs)
                {
                    self.host.observe(format!("log {partition}"), values.join(" "));
                }
            }
            _ => panic!("unknown step of the producer {step:?}"),
        }
        Ok(())
    }

    /// `target` is a partition such as `t1`, or a topic with a key such as `t:ada`. The value is
    /// the number of the record.
    fn send(&mut self, target: &str, size: usize) {
        self.sent_count += 1;
        self.unreported_count += 1;
        let value = format!("{:<size$}", self.sent_count);
        let record =
            BaseRecord::with_opaque_to(&target[..1], Box::new((self.sent_count, Instant::now())))
                .payload(&value);
        let record = match target.split_once(':') {
            Some((_, key)) => record.key(key),
            None => record.partition(topic_and_index(target).1),
        };
        if let Err((error, _)) = self.producer.send(record) {
            // An unknown partition fails `send` only if the client already has the metadata.
            let place = if error.rdkafka_error_code() == Some(RDKafkaErrorCode::UnknownPartition) {
                ""
            } else {
                " in send"
            };
            self.producer
                .context()
                .results
                .lock()
                .insert(self.sent_count, show_error(&error) + place);
        }
    }

    /// Ends an outage, waits for all records, and then ends the remaining faults of Produce
    /// requests.
    fn flush(&mut self) -> Result<(), Stuck> {
        if std::mem::take(&mut self.is_in_outage) {
            self.host.heal("p", "Produce");
        }
        self.producer.flush(STUCK_TIMEOUT).map_err(|_| Stuck("a flush"))?;
        assert_eq!(
            self.producer.context().results.lock().len(),
            self.unreported_count,
            "results after a flush"
        );
        self.host.heal("p", "Produce");
        self.report_results()
    }

    fn report_results(&mut self) -> Result<(), Stuck> {
        let results = &self.producer.context().results;
        wait_for("the results of all records", || {
            self.producer.poll(Duration::ZERO);
            results.lock().len() == self.unreported_count
        })?;
        self.unreported_count = 0;
        for (number, result) in std::mem::take(&mut *results.lock()) {
            self.host.observe(format!("p record {number}"), result);
        }
        Ok(())
    }
}
