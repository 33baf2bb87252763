//! Names of settings that other clients have: so that an error can say more than "unknown".

/// All settings of the producer, the consumer and the admin client of Kafka 4.4.
const KAFKA: &str = "\
    acks allow.auto.create.topics auto.commit.interval.ms auto.offset.reset batch.size \
    bootstrap.controllers bootstrap.resolve.timeout.ms bootstrap.servers buffer.memory \
    buffer.memory.allocation.strategy check.crcs client.dns.lookup client.id client.rack \
    compression.gzip.level compression.lz4.level compression.type compression.zstd.level \
    config.providers connections.max.idle.ms default.api.timeout.ms delivery.timeout.ms \
    enable.auto.commit enable.idempotence enable.metrics.push exclude.internal.topics fetch.max.bytes \
    fetch.max.wait.ms fetch.min.bytes group.id group.instance.id group.protocol group.remote.assignor \
    heartbeat.interval.ms interceptor.classes isolation.level key.deserializer key.serializer linger.ms \
    max.block.ms max.in.flight.requests.per.connection max.partition.fetch.bytes max.poll.interval.ms \
    max.poll.records max.request.size metadata.cluster.check.enable metadata.max.age.ms \
    metadata.max.idle.ms metadata.recovery.rebootstrap.trigger.ms metadata.recovery.strategy \
    metric.reporters metrics.num.samples metrics.recording.level metrics.sample.window.ms \
    partition.assignment.strategy partitioner.adaptive.partitioning.enable \
    partitioner.availability.timeout.ms partitioner.class partitioner.ignore.keys partitioner.rack.aware \
    receive.buffer.bytes reconnect.backoff.max.ms reconnect.backoff.ms request.timeout.ms retries \
    retry.backoff.max.ms retry.backoff.ms sasl.client.callback.handler.class sasl.jaas.config \
    sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin sasl.kerberos.service.name \
    sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor \
    sasl.login.callback.handler.class sasl.login.class sasl.login.connect.timeout.ms \
    sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds \
    sasl.login.refresh.window.factor sasl.login.refresh.window.jitter sasl.login.retry.backoff.max.ms \
    sasl.login.retry.backoff.ms sasl.mechanism sasl.oauthbearer.allow.unverified.audience \
    sasl.oauthbearer.allow.unverified.issuer sasl.oauthbearer.assertion.algorithm \
    sasl.oauthbearer.assertion.claim.aud sasl.oauthbearer.assertion.claim.exp.seconds \
    sasl.oauthbearer.assertion.claim.iss sasl.oauthbearer.assertion.claim.jti.include \
    sasl.oauthbearer.assertion.claim.nbf.seconds sasl.oauthbearer.assertion.claim.sub \
    sasl.oauthbearer.assertion.file sasl.oauthbearer.assertion.private.key.file \
    sasl.oauthbearer.assertion.private.key.passphrase sasl.oauthbearer.assertion.template.file \
    sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.credentials.client.secret \
    sasl.oauthbearer.clock.skew.seconds sasl.oauthbearer.expected.audience \
    sasl.oauthbearer.expected.issuer sasl.oauthbearer.header.urlencode \
    sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms \
    sasl.oauthbearer.jwks.endpoint.retry.backoff.ms sasl.oauthbearer.jwks.endpoint.url \
    sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.jwt.validator.class sasl.oauthbearer.scope \
    sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name \
    sasl.oauthbearer.token.endpoint.url security.protocol security.providers send.buffer.bytes \
    session.timeout.ms share.acknowledgement.mode share.acquire.mode \
    socket.connection.setup.timeout.max.ms socket.connection.setup.timeout.ms ssl.cipher.suites \
    ssl.enabled.protocols ssl.endpoint.identification.algorithm ssl.engine.factory.class \
    ssl.key.password ssl.keymanager.algorithm ssl.keystore.certificate.chain ssl.keystore.key \
    ssl.keystore.location ssl.keystore.password ssl.keystore.type ssl.protocol ssl.provider \
    ssl.secure.random.implementation ssl.trustmanager.algorithm ssl.truststore.certificates \
    ssl.truststore.location ssl.truststore.password ssl.truststore.type transaction.timeout.ms \
    transaction.two.phase.commit.enable transactional.id value.deserializer value.serializer";

/// librdkafka's names of settings for which Kafka has another name.
const LIBRDKAFKA: &[(&str, &str)] = &[
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("metadata.broker.list", "bootstrap.servers"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("sasl.kerberos.keytab", "sasl.jaas.config"),
    ("sasl.kerberos.principal", "sasl.jaas.config"),
    ("sasl.mechanisms", "sasl.mechanism"),
    ("sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id"),
    ("sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret"),
    ("sasl.oauthbearer.config", "sasl.jaas.config"),
    ("sasl.oauthbearer.extensions", "sasl.jaas.config"),
    ("sasl.oauthbearer.grant.type", "sasl.oauthbearer.jwt.retriever.class"),
    ("socket.receive.buffer.bytes", "receive.buffer.bytes"),
    ("socket.send.buffer.bytes", "send.buffer.bytes"),
    ("socket.timeout.ms", "request.timeout.ms"),
    ("ssl.ca.location", "ssl.truststore.location"),
    ("ssl.ca.pem", "ssl.truststore.certificates"),
    ("ssl.certificate.location", "ssl.keystore.location"),
    ("ssl.certificate.pem", "ssl.keystore.certificate.chain"),
    ("ssl.key.location", "ssl.keystore.location"),
    ("ssl.key.pem", "ssl.keystore.key"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// Settings that only librdkafka has, of those that programs use.
const LIBRDKAFKA_ONLY: &str = "\
    api.version.fallback.ms api.version.request api.version.request.timeout.ms batch.num.messages \
    broker.address.family broker.address.ttl broker.version.fallback debug delivery.report.only.error \
    enable.auto.offset.store enable.partition.eof enable.sparse.connections fetch.error.backoff.ms \
    enable.sasl.oauthbearer.unsecure.jwt enable.ssl.certificate.verification https.ca.location \
    sasl.oauthbearer.method ssl.crl.location ssl.curves.list ssl.sigalgs.list \
    log.connection.close log_level message.copy.max.bytes metadata.request.timeout.ms \
    queue.buffering.backpressure.threshold queue.buffering.max.messages queued.max.messages.kbytes \
    queued.min.messages receive.message.max.bytes socket.keepalive.enable socket.max.fails \
    socket.nagle.disable statistics.interval.ms sticky.partitioning.linger.ms \
    topic.metadata.refresh.fast.interval.ms topic.metadata.refresh.sparse";

/// Whether only librdkafka has the setting.
pub(super) fn is_only_in_librdkafka(name: &str) -> bool {
    LIBRDKAFKA_ONLY.split_whitespace().any(|known| known == name)
}

/// Whether one of Kafka's clients has the setting.
pub(super) fn is_in_kafka(name: &str) -> bool {
    KAFKA.split_whitespace().any(|known| known == name)
}

/// The settings of TLS and SASL. The driver handles them, so the tables here do not have them.
pub(super) fn of_security() -> impl Iterator<Item = &'static str> {
    let of_kafka = KAFKA.split_whitespace().filter(|name| has_security_prefix(name));
    of_kafka.chain(["sasl.username", "sasl.password"])
}

fn has_security_prefix(name: &str) -> bool {
    matches!(name.split_once('.'), Some(("security" | "ssl" | "sasl", _)))
}

/// Whether this is a setting of TLS or SASL.
pub fn is_security_setting(name: &str) -> bool {
    has_security_prefix(name) && of_security().any(|known| known == name)
}

/// Kafka's name of a setting that has this name in librdkafka.
pub(super) fn of_librdkafka(name: &str) -> Option<&'static str> {
    LIBRDKAFKA.iter().find(|(theirs, _)| *theirs == name).map(|(_, kafkas)| *kafkas)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfigError, ProducerConfig, setting::names_of};

    #[test]
    fn setting_of_another_client_has_its_own_error() {
        let mut config = ProducerConfig::default();
        let mut set = |key: &str| config.set(key, "1").expect_err(key).to_string();
        assert_eq!(
            set("queue.buffering.max.ms"),
            "`queue.buffering.max.ms` is librdkafka's name of `linger.ms`"
        );
        let expected =
            "`interceptor.classes` is a setting of Kafka's clients that this client does not support";
        assert_eq!(set("interceptor.classes"), expected);
        let expected = "`statistics.interval.ms` is a setting of librdkafka only: leave it out";
        assert_eq!(set("statistics.interval.ms"), expected);
    }

    #[test]
    fn error_for_a_librdkafka_name_has_the_kafka_name() {
        assert!(LIBRDKAFKA.iter().all(|(theirs, kafkas)| !is_in_kafka(theirs) && is_in_kafka(kafkas)));
        for name in names_of::<ProducerConfig>().into_iter().filter(|name| !name.starts_with("milena.")) {
            assert!(is_in_kafka(name) || name == "partitioner", "{name}");
        }
    }

    #[test]
    fn serializers_of_bytes_and_strings_are_accepted() {
        let mut config = ProducerConfig::default();
        let class = |name: &str| format!("org.apache.kafka.common.serialization.{name}");
        assert_eq!(config.set("key.serializer", &class("StringSerializer")), Ok(()));
        let error = config.set("value.serializer", &class("LongSerializer")).expect_err("no bytes");
        assert!(matches!(error, ConfigError::Invalid { .. }), "{error}");
    }
}
