//! [`Config`]: what both programs get from their environment and their arguments.

use milena::GroupConsumerBuilder;

#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) bootstrap: String,
    pub(crate) database_url: String,
    /// Further settings of the consumer.
    pub(crate) settings: Vec<(String, String)>,
}

impl Config {
    pub(crate) fn apply_settings(&self, builder: GroupConsumerBuilder) -> GroupConsumerBuilder {
        self.settings.iter().fold(builder, |builder, (name, value)| builder.set(name, value))
    }
}
