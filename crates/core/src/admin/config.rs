//! The settings of an admin client.

use std::time::Duration;

use crate::config::ClientConfig;
use crate::config::setting::settings;
use crate::config::value::{INT_MAX, between, millis};

settings! {
    /// Settings of the admin client.
    AdminConfig (
        /// The settings that all clients have.
        client: ClientConfig
    )

    /// The timeout of a call, including retries.
    "default.api.timeout.ms" api_timeout: Duration = Duration::from_secs(60), millis;
    /// The maximum number of retries of a request. By default only the timeout limits them.
    "retries" retries: u32 = INT_MAX as u32, between::<0, INT_MAX, _>;
}
