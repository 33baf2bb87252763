//! The settings that all clients have.

use std::time::Duration;

use crate::choices::{DrawnSettings, SeedChoices, Setting};
use crate::plan::ms;

/// The setting values with which a client must work, whatever else the seed chooses.
pub(crate) const CLIENT: &[Setting] = &[
    Setting::not_drawn("bootstrap.servers", "the plan has the addresses"),
    Setting::not_drawn("client.id", "it is the name of the program"),
    Setting::not_drawn("security.protocol", "the simulated listeners have neither TLS nor logins"),
    Setting::not_drawn("sasl.mechanism", "the simulated listeners have no logins"),
    Setting::not_drawn(
        "milena.address.map",
        "the simulated sockets replace the transport that has tunnels",
    ),
    Setting::not_drawn(
        "milena.socks5.proxy",
        "the simulated sockets replace the transport that has tunnels",
    ),
    Setting::range("request.timeout.ms", REQUEST_TIMEOUT_MIN, TIMEOUT_MAX).percent(80),
    Setting::range("retry.backoff.ms", BACKOFF_MIN, BACKOFF_MAX).percent(15),
    Setting::range("retry.backoff.max.ms", BACKOFF_MIN, BACKOFF_MAX).percent(15),
    Setting::range("reconnect.backoff.ms", BACKOFF_MIN, BACKOFF_MAX).percent(15),
    Setting::range("reconnect.backoff.max.ms", BACKOFF_MIN, BACKOFF_MAX).percent(15),
    Setting::range("socket.connection.setup.timeout.ms", REQUEST_TIMEOUT_MIN, TIMEOUT_MAX)
        .percent(50),
    Setting::range("socket.connection.setup.timeout.max.ms", REQUEST_TIMEOUT_MIN, TIMEOUT_MAX)
        .percent(20),
    Setting::one_of("connections.max.idle.ms", &["-1", "1000", "3000", "10000"]).percent(20),
    Setting::range("send.buffer.bytes", 0, 1 << 24).percent(10),
    Setting::range("receive.buffer.bytes", 0, 1 << 24).percent(10),
    Setting::range("metadata.max.age.ms", 500, 300_000).percent(50),
    Setting::range("metadata.max.idle.ms", 1_000, 300_000).percent(25),
    Setting::one_of("metadata.recovery.strategy", &["rebootstrap", "none"]).percent(15),
    Setting::range("metadata.recovery.rebootstrap.trigger.ms", 2_000, 300_000).percent(25),
    Setting::one_of("metadata.cluster.check.enable", &["true", "false"]).percent(15),
    Setting::one_of("allow.auto.create.topics", &["false", "true"]).percent(30),
    Setting::one_of(
        "max.in.flight.requests.per.connection",
        &["5", "1", "2", "3", "6", "2147483647"],
    )
    .percent(50),
    Setting::one_of("enable.metrics.push", &["false", "true"]).percent(20),
    Setting::range("metrics.num.samples", 1, 100).percent(5),
    Setting::range("metrics.sample.window.ms", 0, 60_000).percent(5),
    Setting::one_of("metrics.recording.level", &["INFO", "DEBUG", "TRACE"]).percent(5),
    Setting::range("milena.unresponsive.timeout.min.ms", 0, 10_000).percent(20),
    Setting::range("milena.response.max.bytes", RESPONSE_MIN, INT_MAX).percent(5),
    Setting::one_of("milena.address.family", &["any", "v4"]).percent(5),
];

/// The boundary values of the settings. A client with such a value may make no progress, but all
/// its other guarantees still hold.
pub(crate) const EXTREME: &[Setting] = &[
    Setting::one_of("request.timeout.ms", &["0", "1", "20", "200", "2147483647"]).percent(20),
    Setting::one_of("retry.backoff.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("retry.backoff.max.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("reconnect.backoff.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("reconnect.backoff.max.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("socket.connection.setup.timeout.ms", NONE_OR_FOR_EVER).percent(10),
    Setting::one_of("socket.connection.setup.timeout.max.ms", NONE_OR_FOR_EVER).percent(10),
    Setting::one_of("connections.max.idle.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("metadata.max.age.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("metadata.max.idle.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("metadata.recovery.rebootstrap.trigger.ms", NONE_OR_FOR_EVER).percent(15),
    Setting::one_of("milena.unresponsive.timeout.min.ms", &["2147483647"]).percent(5),
    Setting::one_of("milena.response.max.bytes", &["1", "100", "1000"]).percent(5),
    Setting::one_of("milena.address.family", &["v6"]).percent(3),
];

const INT_MAX: i64 = i32::MAX as i64;
/// The lowest request.timeout.ms to use, which is more than the longest round trip of a healthy
/// network.
const REQUEST_TIMEOUT_MIN: i64 = 1_000;
const TIMEOUT_MAX: i64 = 30_000;
/// Shorter pauses make a seed expensive.
const BACKOFF_MIN: i64 = 10;
const BACKOFF_MAX: i64 = 3_000;
/// The lowest response size limit to use, which is more than any response apart from its records.
const RESPONSE_MIN: i64 = 4 << 20;
const NONE_OR_FOR_EVER: &[&str] = &["0", "1", "2147483647"];

/// Draws the settings of the client `name` from [`CLIENT`] and `tables`, and in a few seeds from
/// [`EXTREME`].
pub(crate) fn draw(choices: &SeedChoices, name: &str, tables: &[&[Setting]]) -> DrawnSettings {
    let mut drawn = draw_common(choices, name);
    for table in tables {
        drawn.extend(choices.settings(name, table));
    }
    let extreme = format!("{name}/extreme");
    if choices.has(&extreme, 4) {
        drawn.extend(choices.settings(&extreme, EXTREME));
    }
    drawn.set("client.id", name);
    drawn
}

/// Draws the settings of [`CLIENT`].
pub(crate) fn draw_common(choices: &SeedChoices, name: &str) -> DrawnSettings {
    let mut drawn = choices.settings(name, CLIENT);
    // Without a rebootstrap, a client that misses the replacement of all brokers would know only
    // brokers that no longer exist.
    if drawn.get("metadata.recovery.strategy") == Some("none")
        && choices.enabled().contains_key("fault/all-replaced")
    {
        drawn.remove("metadata.recovery.strategy");
    }
    drawn
}

/// Whether a value may keep the client from all progress, or from a recovery in a useful time.
pub(crate) fn is_extreme(drawn: &DrawnSettings) -> bool {
    let is_outside =
        |name, low, high| drawn.number(name).is_some_and(|value| value < low || value > high);
    let is_below = |name, low| drawn.number(name).is_some_and(|value| (0..low).contains(&value));
    TIMEOUTS.iter().any(|(name, _)| is_outside(*name, REQUEST_TIMEOUT_MIN, TIMEOUT_MAX))
        || BACKOFFS.iter().any(|(name, _)| is_outside(*name, 0, BACKOFF_MAX))
        || is_below("connections.max.idle.ms", 1_000)
        || is_below("metadata.max.idle.ms", 1_000)
        || is_below("metadata.recovery.rebootstrap.trigger.ms", 2_000)
        || is_below("milena.response.max.bytes", RESPONSE_MIN)
        || drawn.get("milena.address.family") == Some("v6")
}

/// The settings with their defaults in milliseconds.
const TIMEOUTS: [(&str, i64); 3] = [
    ("request.timeout.ms", 30_000),
    ("socket.connection.setup.timeout.ms", 10_000),
    ("socket.connection.setup.timeout.max.ms", 30_000),
];
const BACKOFFS: [(&str, i64); 4] = [
    ("retry.backoff.ms", 100),
    ("retry.backoff.max.ms", 1_000),
    ("reconnect.backoff.ms", 50),
    ("reconnect.backoff.max.ms", 1_000),
];

/// How long the client may need to notice that the cluster works again: a request and a connection
/// attempt time out, and a few backoffs pass.
pub(crate) fn recovery_time(drawn: &DrawnSettings) -> Duration {
    let [request, setup, setup_max] = TIMEOUTS.map(|setting| time(drawn, setting));
    request + setup.max(setup_max) + backoff_time(drawn)
}

/// The time of a few backoffs.
pub(crate) fn backoff_time(drawn: &DrawnSettings) -> Duration {
    let [retry, retry_max, reconnect, reconnect_max] = BACKOFFS.map(|setting| time(drawn, setting));
    (retry.max(retry_max) + reconnect.max(reconnect_max)) * 3
}

fn time(drawn: &DrawnSettings, (name, default): (&str, i64)) -> Duration {
    ms(drawn.number(name).unwrap_or(default).clamp(0, TIMEOUT_MAX).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use milena_core::config::ClientConfig;
    use milena_settings::Settings as _;

    use super::CLIENT;
    use crate::choices::assert_complete;

    #[test]
    fn each_common_setting_is_drawn() {
        assert_complete(ClientConfig::rows().iter().map(|row| row.name), &[CLIENT]);
    }
}
