//! The change that mends a finding, in the words of the client's library.

use crate::faults::journal::ClientName;

use self::ClientLibrary::{Any, FranzGo, Java, KafkaJs, KafkaPython, Librdkafka, Milena};
use self::Remedy::{
    AcksAll, CheckDeliveries, Close, CommitAfterWork, EndTransactions, Idempotence, OffsetReset, ReadTimeout,
    ReconnectBackoff, SetupTimeout, Transactions, WriteTimeout,
};

/// A kind of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Remedy {
    AcksAll,
    Idempotence,
    /// A producer waits for a silent broker.
    WriteTimeout,
    /// A consumer waits for a silent broker.
    ReadTimeout,
    /// A client waits for a silent bootstrap address.
    SetupTimeout,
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
    /// Also the libraries on top of it, such as confluent-kafka.
    Librdkafka,
    KafkaPython,
    FranzGo,
    KafkaJs,
    Milena,
    Any,
}

/// The first row that fits is the advice.
const ADVICE: &[(Remedy, ClientLibrary, &str)] = &[
    (AcksAll, KafkaPython, "Set acks='all'."),
    (AcksAll, FranzGo, "Use kgo.RequiredAcks(kgo.AllISRAcks())."),
    (AcksAll, KafkaJs, "Pass acks: -1 to send."),
    (AcksAll, Any, "Set acks=all."),
    (Idempotence, KafkaPython, "Set enable_idempotence=True."),
    (Idempotence, FranzGo, "Remove kgo.DisableIdempotentWrite()."),
    (Idempotence, KafkaJs, "Create the producer with idempotent: true."),
    (Idempotence, Any, "Set enable.idempotence=true."),
    (WriteTimeout, Librdkafka, "Lower socket.timeout.ms."),
    (WriteTimeout, KafkaPython, "Lower request_timeout_ms."),
    (WriteTimeout, Java, "Lower request.timeout.ms."),
    (ReadTimeout, Librdkafka, "Lower socket.timeout.ms."),
    (ReadTimeout, KafkaPython, "Lower request_timeout_ms."),
    (ReadTimeout, Java, "Lower request.timeout.ms."),
    (SetupTimeout, Java, "Lower socket.connection.setup.timeout.ms."),
    (SetupTimeout, Librdkafka, "Lower socket.connection.setup.timeout.ms."),
    (ReconnectBackoff, Librdkafka, "Lower reconnect.backoff.max.ms."),
    (ReconnectBackoff, KafkaPython, "Lower reconnect_backoff_max_ms."),
    (OffsetReset, KafkaPython, "Set auto_offset_reset='earliest'."),
    (OffsetReset, FranzGo, "Use kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())."),
    (OffsetReset, KafkaJs, "Subscribe with fromBeginning: true."),
    (OffsetReset, Any, "Set auto.offset.reset=earliest."),
    (CommitAfterWork, Any, "Commit an offset only after the output of its record is acknowledged."),
    (CheckDeliveries, Any, "Check the result of each send, and commit only after it has succeeded."),
    (Transactions, Any, "To write each result once, send it and commit its offset in one transaction."),
    (
        EndTransactions,
        Any,
        "End each transaction before the program ends, and keep the transactional.id across restarts.",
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
        "milena" => Milena,
        name if name == "librdkafka" || name.starts_with("confluent-kafka") => Librdkafka,
        // kafkajs sends no name. This is its default client.id.
        "" if client.id == "kafkajs" => KafkaJs,
        _ => Any,
    }
}

/// Returns the advice for a client; `None` if no change is known to help with its library.
pub(super) fn advice(remedy: Remedy, client: Option<&ClientName>) -> Option<&'static str> {
    let library = client.map_or(Any, library_of);
    let fits = |row: &&(Remedy, ClientLibrary, &str)| row.0 == remedy && [library, Any].contains(&row.1);
    ADVICE.iter().find(fits).map(|(_, _, text)| *text)
}
