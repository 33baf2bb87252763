//! [`Brokers`]: an embedded cluster or a real Kafka, with three brokers that can be killed.

use anyhow::Result;
use milena_broker::EmbeddedCluster;
use milena_interop::RealKafka;

pub(crate) const BROKERS: i32 = 3;

const SETTINGS: [(&str, &str); 15] = [
    // The leader of the only partition is the coordinator.
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("transaction.state.log.min.isr", "2"),
    ("min.insync.replicas", "2"),
    ("group.consumer.min.session.timeout.ms", "10000"),
    ("group.consumer.session.timeout.ms", "10000"),
    ("group.consumer.min.heartbeat.interval.ms", "500"),
    ("group.consumer.heartbeat.interval.ms", "500"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.min.isr", "2"),
    ("group.share.delivery.count.limit", "10"),
    ("group.share.min.session.timeout.ms", "10000"),
    ("group.share.session.timeout.ms", "10000"),
    ("group.share.min.heartbeat.interval.ms", "500"),
    ("group.share.heartbeat.interval.ms", "500"),
];

pub(crate) enum Brokers {
    Embedded(Box<EmbeddedCluster>),
    Real(RealKafka),
}

impl Brokers {
    /// `name` is `embedded`, or a version of Kafka.
    pub(crate) async fn start(name: &str) -> Result<Self> {
        if name == "embedded" {
            let builder = EmbeddedCluster::builder().brokers(BROKERS).configure(|config| {
                SETTINGS
                    .iter()
                    .for_each(|(key, value)| config.set(key, value).expect("a broker setting"));
            });
            return Ok(Self::Embedded(Box::new(builder.start().await?)));
        }
        let builder = RealKafka::builder().version(name).brokers(BROKERS.try_into()?);
        Ok(Self::Real(
            SETTINGS
                .into_iter()
                .fold(builder, |builder, (key, value)| builder.property(key, value))
                .start()?,
        ))
    }

    pub(crate) fn bootstrap(&self) -> String {
        match self {
            Self::Embedded(cluster) => cluster.bootstrap(),
            Self::Real(kafka) => kafka.bootstrap(),
        }
    }

    pub(crate) fn kill(&self, id: i32) -> Result<()> {
        match self {
            Self::Embedded(cluster) => Ok(cluster.kill(id)?),
            Self::Real(kafka) => kafka.kill(id.try_into()?),
        }
    }

    pub(crate) async fn restart(&self, id: i32) -> Result<()> {
        match self {
            Self::Embedded(cluster) => Ok(cluster.restart(id).await?),
            Self::Real(kafka) => kafka.start(id.try_into()?),
        }
    }
}
