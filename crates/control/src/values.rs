//! The values that the command line and the messages write as text: times, APIs and the actions of
//! intercepts.

use milena_protocol::{ApiKey, ErrorCode};

/// Reads milliseconds, such as `200`, `200ms` or `2s`.
///
/// # Errors
/// The text has another form.
pub fn parse_millis(text: &str) -> Result<u64, String> {
    let (number, factor) = if let Some(number) = text.strip_suffix("ms") {
        (number, 1)
    } else if let Some(number) = text.strip_suffix('s') {
        (number, 1000)
    } else {
        (text, 1)
    };

    let millis = number.parse().ok().and_then(|number: u64| number.checked_mul(factor));
    millis.ok_or_else(|| {
        "expected milliseconds, or a number with a unit, such as 200ms or 2s".to_owned()
    })
}

/// Finds an API by Kafka's name.
///
/// # Errors
/// Kafka has no API with this name.
pub fn parse_api(name: &str) -> Result<ApiKey, String> {
    let found = ApiKey::ALL.iter().find(|api| api.name().eq_ignore_ascii_case(name));
    found
        .copied()
        .ok_or_else(|| format!("Kafka has no API {name}; its APIs have names such as Produce"))
}

/// What to do with intercepted requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamedAction {
    /// Respond with this error.
    Error(ErrorCode),
    /// Handle the request after so many milliseconds.
    Delay(u64),
    /// Ignore the request.
    LoseRequest,
    /// Handle the request, but send no response.
    LoseResponse,
    /// Close the connection instead of handling the request.
    Disconnect,
    /// Handle the request, and close the connection before its response.
    DisconnectAfterHandling,
}

impl NamedAction {
    /// Reads an action, such as `error=NOT_ENOUGH_REPLICAS`.
    ///
    /// # Errors
    /// The text is not a valid action. The error lists the valid ones.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some(("error", name)) => {
                let found =
                    ErrorCode::ALL.iter().find(|code| code.name().eq_ignore_ascii_case(name));
                found.map(|code| Self::Error(*code)).ok_or_else(|| {
                    format!(
                        "Kafka has no error {name}; its errors have names such as \
                        NOT_ENOUGH_REPLICAS"
                    )
                })
            }
            Some(("delay", by)) => parse_millis(by).map(Self::Delay),
            None if text == "lose-request" => Ok(Self::LoseRequest),
            None if text == "lose-response" => Ok(Self::LoseResponse),
            None if text == "disconnect" => Ok(Self::Disconnect),
            None if text == "disconnect-after-handling" => Ok(Self::DisconnectAfterHandling),
            _ => Err("expected error=NAME, delay=MS, lose-request, lose-response, disconnect or \
                      disconnect-after-handling"
                .to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_actions() {
        assert_eq!(parse_millis("200"), Ok(200));
        assert_eq!(parse_millis("200ms"), Ok(200));
        assert_eq!(parse_millis("2s"), Ok(2000));
        assert!(
            parse_millis("2h").is_err() && parse_millis("").is_err() && parse_millis("-1").is_err()
        );
        assert_eq!(
            NamedAction::parse("error=not_enough_replicas"),
            Ok(NamedAction::Error(ErrorCode::NOT_ENOUGH_REPLICAS))
        );
        assert_eq!(NamedAction::parse("delay=1s"), Ok(NamedAction::Delay(1000)));
        for bad in ["error=NO", "error", "delay", "disconnect=1", ""] {
            assert!(NamedAction::parse(bad).is_err(), "{bad}");
        }
        assert_eq!(parse_api("produce"), Ok(ApiKey::Produce));
        assert!(parse_api("Product").is_err());
    }
}
