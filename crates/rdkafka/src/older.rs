//! The modules that differ in earlier versions of rdkafka. They are not selected by Cargo features,
//! because one program may use several versions at once.

/// Before 0.39, `config_map` returns another type.
pub mod config {
    use std::collections::HashMap;
    use std::ops::{Deref, DerefMut};

    use crate::config::ClientConfig as Current;
    pub use crate::config::*;

    /// The properties of a client.
    #[derive(Clone, Debug, Default)]
    pub struct ClientConfig(Current);

    impl ClientConfig {
        /// Creates it without properties.
        pub fn new() -> Self {
            Self::default()
        }

        /// Returns the properties, including secrets.
        pub fn config_map(&self) -> &HashMap<String, String> {
            &self.0.values
        }

        /// Sets a property.
        pub fn set<K: Into<String>, V: Into<String>>(&mut self, key: K, value: V) -> &mut Self {
            self.0.set(key, value);
            self
        }

        /// Resets a property to its default.
        pub fn remove(&mut self, key: &str) -> &mut Self {
            self.0.remove(key);
            self
        }

        /// Sets the lowest level of the log messages that the client's context receives.
        pub fn set_log_level(&mut self, level: RDKafkaLogLevel) -> &mut Self {
            self.0.set_log_level(level);
            self
        }
    }

    impl Deref for ClientConfig {
        type Target = Current;

        fn deref(&self) -> &Current {
            &self.0
        }
    }

    impl DerefMut for ClientConfig {
        fn deref_mut(&mut self) -> &mut Current {
            &mut self.0
        }
    }

    impl FromIterator<(String, String)> for ClientConfig {
        fn from_iter<I: IntoIterator<Item = (String, String)>>(values: I) -> Self {
            Self(Current::from_iter(values))
        }
    }

    impl Extend<(String, String)> for ClientConfig {
        fn extend<I: IntoIterator<Item = (String, String)>>(&mut self, values: I) {
            self.0.extend(values);
        }
    }
}

/// Before 0.38, the result of a delivery is a pair of partition and offset.
pub mod producer {
    pub use self::future_producer::{DeliveryFuture, FutureProducer};
    pub use crate::producer::*;

    /// The producer that returns futures.
    pub mod future_producer {
        use crate::client::DefaultClientContext;
        use crate::error::KafkaError;
        use crate::message::OwnedMessage;
        use crate::producer::NoCustomPartitioner;
        pub use crate::producer::future_producer::*;
        use crate::util::DefaultRuntime;

        /// The partition and offset of a record, or the record with its error.
        pub type OwnedDeliveryResult = Result<(i32, i64), (KafkaError, OwnedMessage)>;

        /// The future result of a queued record.
        pub type DeliveryFuture = DeliveryFutureOf<(i32, i64)>;

        /// A producer that returns a future for each record.
        pub type FutureProducer<
            C = DefaultClientContext,
            R = DefaultRuntime,
            Part = NoCustomPartitioner,
        > = FutureProducerOf<(i32, i64), C, R, Part>;
    }
}
