//! The settings of an admin client.

use std::time::Duration;

use milena_settings::form::{INT_MAX, int, millis};
use milena_settings::settings;

use crate::config::ClientConfig;

settings! {
    /// Settings of the admin client.
    #[derive(PartialEq)]
    pub struct AdminConfig: Default;
    parts {
        /// The settings that all clients have.
        pub client: ClientConfig,
    }

    /// The timeout of a call, including retries.
    "default.api.timeout.ms" api_timeout: Duration = Duration::from_secs(60), millis(0..);
    /// The maximum number of retries of a request. By default only the timeout limits them.
    "retries" retries: u32 = INT_MAX as u32, int(0..=INT_MAX);
}
