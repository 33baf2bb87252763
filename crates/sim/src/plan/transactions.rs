//! [`TransactionPlan`]: the parameters of the transactions, determined by the seed.

use milena_broker::BrokerConfig;
use milena_core::config::ProducerConfig;
use milena_core::consumer::{ConsumerConfig, IsolationLevel};

use crate::chance::Chance;
use crate::plan::{ConsumerPlan, Plan, ms, secs};

/// The topic with the results. It has as many partitions as the input.
pub const OUTPUT: &str = "invoices";

/// The parameters of the transactions. The processors are the members of the plan's group.
#[derive(Debug, Clone)]
pub struct TransactionPlan {
    /// transaction.version.
    pub version: i16,
    /// The first epoch of each transactional.id.
    pub first_epoch: i16,
    /// The producer of each processor, without its transactional.id.
    pub producer: ProducerConfig,
    /// The consumer that reads the output.
    pub reader: ConsumerConfig,
}

impl TransactionPlan {
    pub(crate) fn configure(&self, broker: &mut BrokerConfig) {
        broker.transactions.version = self.version;
        broker.transactions.first_producer_epoch = self.first_epoch;
        broker.transactions.state_log_num_partitions = 1;
    }
}

impl Plan {
    /// Replaces the consumers with processors. All times are short, so that a run has many faults for its cost.
    pub fn add_transactions(&mut self, chance: &mut Chance) {
        self.add_group(chance);
        self.shorten_times(chance);
        if let Some(group) = &mut self.group {
            group.machines.truncate(chance.pick(&[1, 2, 2]));
            for machine in &mut group.machines {
                (machine.config.auto_commit, machine.config.group_instance_id) = (false, None);
                machine.config.consumer.isolation_level = IsolationLevel::ReadCommitted;
            }
        }
        let producer = ProducerConfig {
            transaction_timeout: ms(chance.pick(&[1_500, 3_000, 5_000])),
            max_block: secs(chance.pick(&[1, 60])),
            client: super::client("processor".to_owned(), 3, chance),
            ..ProducerConfig::default()
        };
        let reader = ConsumerConfig {
            isolation_level: IsolationLevel::ReadCommitted,
            fetch_max_wait: ms(500),
            ..ConsumerPlan::random(3, chance).config
        };
        let (version, first_epoch) =
            (chance.pick(&[0, 1, 2, 2]), chance.pick(&[0, 32_760, 32_764, 32_765, 32_766]));
        self.transactions = Some(TransactionPlan { version, first_epoch, producer, reader });
    }
}
