//! The advice of a finding: the change that fixes it, with the names of the client's library.

use crate::faults::journal::ClientName;

use self::AdviceKind::{
    AcksAll, CheckDeliveries, Close, CommitAfterWork, EndTransactions, Idempotence, OffsetReset,
    ReadTimeout, ReconnectBackoff, Transactions, WriteTimeout,
};
use self::ClientLibrary::{Any, FranzGo, Java, KafkaJs, KafkaPython, Librdkafka, Milena};

/// A kind of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AdviceKind {
    AcksAll,
    Idempotence,
    /// A producer waits for a silent broker.
    WriteTimeout,
    /// A consumer waits for a silent broker.
    ReadTimeout,
    /// A client waits before it connects to a broker that is back.
    ReconnectBackoff,
    OffsetReset,
    CommitAfterWork,
    CheckDeliveries,
    Transactions,
    EndTransactions,
    Close,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClientLibrary {
    Java,
    /// librdkafka, and the libraries that are built on it, such as confluent-kafka.
    Librdkafka,
    KafkaPython,
    FranzGo,
    KafkaJs,
    Milena,
    Any,
}

const JAVA_TIMEOUT: &str = "Try request.timeout.ms=5000.";
const LIBRDKAFKA_TIMEOUT: &str = "Try socket.timeout.ms=5000.";
const KAFKA_PYTHON_TIMEOUT: &str = "Try request_timeout_ms=5000.";
const FRANZ_GO_TIMEOUT: &str = "Try kgo.RequestTimeoutOverhead(2 * time.Second), \
    kgo.ProduceRequestTimeout(3 * time.Second) and kgo.MetadataMinAge(1 * time.Second).";
/// The advice about timeouts for kafkajs. A fetch waits up to 5 s, and kafkajs does not refresh its
/// metadata after a timeout.
const KAFKAJS_TIMEOUT: &str =
    "Try requestTimeout: 6000, and metadataMaxAge: 5000 for the producer and the consumer.";
/// Gives no advice for one library, although there is a row for [`Any`].
const NO_ADVICE: &str = "";

/// The first row that fits is the advice.
const ADVICE: &[(AdviceKind, ClientLibrary, &str)] = &[
    (AcksAll, KafkaPython, "Set acks='all'."),
    (AcksAll, FranzGo, "Use kgo.RequiredAcks(kgo.AllISRAcks())."),
    (AcksAll, KafkaJs, "Pass acks: -1 to send."),
    (AcksAll, Any, "Set acks=all."),
    (Idempotence, KafkaPython, "Set enable_idempotence=True."),
    (Idempotence, FranzGo, "Remove kgo.DisableIdempotentWrite()."),
    (Idempotence, KafkaJs, "Create the producer with idempotent: true."),
    (Idempotence, Any, "Set enable.idempotence=true."),
    (WriteTimeout, Librdkafka, LIBRDKAFKA_TIMEOUT),
    (WriteTimeout, KafkaPython, KAFKA_PYTHON_TIMEOUT),
    (WriteTimeout, Java, JAVA_TIMEOUT),
    (WriteTimeout, FranzGo, FRANZ_GO_TIMEOUT),
    (WriteTimeout, KafkaJs, KAFKAJS_TIMEOUT),
    (ReadTimeout, Librdkafka, LIBRDKAFKA_TIMEOUT),
    (ReadTimeout, KafkaPython, KAFKA_PYTHON_TIMEOUT),
    (ReadTimeout, Java, JAVA_TIMEOUT),
    (ReadTimeout, FranzGo, FRANZ_GO_TIMEOUT),
    (ReadTimeout, KafkaJs, KAFKAJS_TIMEOUT),
    (
        ReconnectBackoff,
        FranzGo,
        "Let kgo.RetryBackoffFn return 1 s, and try kgo.MetadataMinAge(1 * time.Second).",
    ),
    (OffsetReset, KafkaPython, "Set auto_offset_reset='earliest'."),
    (OffsetReset, FranzGo, "Use kgo.ConsumeStartOffset(kgo.NewOffset().AtStart())."),
    (OffsetReset, KafkaJs, "Subscribe with fromBeginning: true."),
    (OffsetReset, Any, "Set auto.offset.reset=earliest."),
    (CommitAfterWork, Any, "Commit an offset only after the output of its record is acknowledged."),
    (
        CheckDeliveries,
        Any,
        "Check the result of each send, and commit only after it has succeeded.",
    ),
    // The kafkajs consumer stops permanently if the coordinator dies during a commit.
    (Transactions, KafkaJs, NO_ADVICE),
    (
        Transactions,
        Any,
        "To write each result once, send it and commit its offset in one transaction.",
    ),
    (
        EndTransactions,
        Any,
        "End each transaction before the program ends, and keep the transactional.id across \
         restarts.",
    ),
    (Close, KafkaJs, "Call consumer.disconnect() before the program ends, also after SIGTERM."),
    (Close, Milena, "Call close on the consumer before the program ends, also after SIGTERM."),
    (Close, Any, "Close the consumer before the program ends, also after SIGTERM."),
];

fn library_of(client: &ClientName) -> ClientLibrary {
    match client.library.as_str() {
        "apache-kafka-java" => Java,
        "kafka-python" => KafkaPython,
        "kgo" => FranzGo,
        "kafkajs" => KafkaJs,
        "milena" => Milena,
        name if name == "librdkafka" || name.starts_with("confluent-kafka") => Librdkafka,
        // The default client.id of kafkajs, which the journal recognizes only in a group.
        "" if client.id == "kafkajs" => KafkaJs,
        _ => Any,
    }
}

/// Returns the advice for a client; `None` if no change is known to help with its library.
pub(super) fn advice(advice_kind: AdviceKind, client: Option<&ClientName>) -> Option<&'static str> {
    let library = client.map_or(Any, library_of);
    let (_, _, text) = ADVICE.iter().find(|(kind, row_library, _)| {
        *kind == advice_kind && [library, Any].contains(row_library)
    })?;
    (*text != NO_ADVICE).then_some(*text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_uses_the_words_of_the_library() {
        let cases = [
            (Idempotence, "confluent-kafka-python", Some("Set enable.idempotence=true.")),
            (Idempotence, "kafkajs", Some("Create the producer with idempotent: true.")),
            (WriteTimeout, "confluent-kafka-go", Some(LIBRDKAFKA_TIMEOUT)),
            (WriteTimeout, "another-library", None),
            (Transactions, "kafkajs", None),
        ];
        for (advice_kind, library, expected) in cases {
            let client = ClientName { library: library.to_owned(), ..ClientName::default() };
            assert_eq!(
                advice(advice_kind, Some(&client)),
                expected,
                "{advice_kind:?} for {library}"
            );
        }
    }
}
