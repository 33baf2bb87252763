//! The endpoints of the REST API. Each is a function of the state and the request, and changes
//! nothing itself.

mod changes;
mod reads;
mod settings;

use milena_broker::NewRecord;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::error::{ApiError, ApiResult};
use super::state::{Entry, State};

const MAX_SUBJECT_BYTES: usize = 1000;

pub(super) struct ApiRequest {
    pub(super) method: String,
    /// The decoded segments.
    pub(super) path: Vec<String>,
    pub(super) query: Vec<(String, String)>,
    pub(super) body: Vec<u8>,
}

/// The body of a successful response, and the records that must be in `_schemas` before it is sent.
pub(super) struct Outcome {
    pub(super) body: String,
    pub(super) records: Vec<NewRecord>,
}

impl Outcome {
    fn new(body: &Value, records: impl IntoIterator<Item = NewRecord>) -> Self {
        Self { body: body.to_string(), records: records.into_iter().collect() }
    }

    fn text(body: String) -> Self {
        Self { body, records: Vec::new() }
    }
}

pub(super) fn respond(state: &State, request: &ApiRequest) -> ApiResult<Outcome> {
    let call = Call { state, request };
    let path: Vec<_> = request.path.iter().map(String::as_str).collect();
    if path.contains(&"") {
        return Err(ApiError::unknown_path());
    }

    let method = if request.method == "HEAD" { "GET" } else { &request.method };
    let body = match (method, &path[..]) {
        ("GET" | "POST", []) => json!({}),
        ("GET", ["contexts"]) => json!(["."]),
        ("GET", ["schemas"]) => call.schemas()?,
        ("GET", ["schemas", "types"]) => json!(["JSON", "PROTOBUF", "AVRO"]),
        ("GET", ["schemas", "ids", id]) => call.schema(call.with_id(id)?[0])?,
        ("GET", ["schemas", "ids", id, "schema"]) => {
            return call.text(call.with_id(id)?[0]).map(Outcome::text);
        }
        ("GET", ["schemas", "ids", id, "subjects"]) => {
            call.subjects_of(call.with_id(id)?.into_iter())
        }
        ("GET", ["schemas", "ids", id, "versions"]) => call.versions_of(call.with_id(id)?),
        ("GET", ["schemas", "guids", guid]) => call.schema(call.with_guid(guid)?)?,
        ("GET", ["schemas", "guids", guid, "ids"]) => {
            json!([{ "context": ".", "id": call.with_guid(guid)?.id }])
        }
        ("GET", ["subjects"]) => call.subjects_of(call.with_prefix()),
        ("GET", ["subjects", subject, "versions"]) => call.version_numbers(subject)?,
        ("GET", ["subjects", subject, "metadata"]) => {
            call.describe(call.latest_with_metadata(subject)?)?
        }
        ("GET", ["subjects", subject, "versions", version, rest @ ..]) => {
            let entry = call.version(subject, version, call.flag("deleted"))?;
            match rest {
                [] => call.describe(entry)?,
                ["schema"] => return call.text(entry).map(Outcome::text),
                ["referencedby"] => call.page(call.referrers(entry).into_iter()).collect(),
                _ => return Err(ApiError::unknown_path()),
            }
        }
        ("POST", ["subjects", subject]) => call.describe(call.look_up(subject)?)?,
        ("POST", ["subjects", subject, "versions"]) => return call.register(subject),
        ("DELETE", ["subjects", subject]) => return call.delete_subject(subject),
        ("DELETE", ["subjects", subject, "versions", version]) => {
            return call.delete_version(subject, version);
        }
        ("POST", ["compatibility", "subjects", subject, "versions", version @ ..])
            if version.len() < 2 =>
        {
            call.check(subject, version.first().copied())?
        }
        (_, ["config", subject @ ..]) if subject.len() < 2 => {
            return call.config(method, subject.first().copied());
        }
        (_, ["mode", subject @ ..]) if subject.len() < 2 => {
            return call.mode(method, subject.first().copied());
        }
        // This includes `/associations`. When it is missing, serializers derive the subject from
        // the topic.
        _ => return Err(ApiError::unknown_path()),
    };

    Ok(Outcome::new(&body, []))
}

/// A request, with the state that it sees.
#[derive(Clone, Copy)]
struct Call<'a> {
    state: &'a State,
    request: &'a ApiRequest,
}

impl<'a> Call<'a> {
    fn parameters(self, name: &'static str) -> impl Iterator<Item = &'a str> {
        let pairs = self.request.query.iter();
        pairs.filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Reads a boolean parameter. It ignores case, because Python sends `True`.
    fn flag(self, name: &'static str) -> bool {
        self.parameters(name).any(|value| value.eq_ignore_ascii_case("true"))
    }

    fn body<T: DeserializeOwned>(self) -> ApiResult<T> {
        serde_json::from_slice(&self.request.body).map_err(|error| {
            ApiError::new(if error.is_data() { 422 } else { 400 }, format!("invalid body: {error}"))
        })
    }

    /// Applies `offset` and `limit`. A negative limit means none.
    fn page<T>(self, items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        let number = |name| self.parameters(name).next().and_then(|value| value.parse().ok());
        items.skip(number("offset").unwrap_or(0)).take(number("limit").unwrap_or(usize::MAX))
    }

    /// Returns the versions of a subject that has at least one.
    fn subject(self, subject: &str, with_deleted: bool) -> ApiResult<Vec<&'a Entry>> {
        let versions = self.state.versions(subject, with_deleted);
        if versions.is_empty() { Err(ApiError::unknown_subject(subject)) } else { Ok(versions) }
    }

    fn version(self, subject: &str, version: &str, with_deleted: bool) -> ApiResult<&'a Entry> {
        let number = match version.parse() {
            Ok(number @ 1..) => Some(number),
            _ if is_latest(version) => None,
            _ => {
                let reason = format!(
                    "The specified version '{version}' is not a valid version id. Allowed values \
                     are between [1, 2^31-1] and the string \"latest\""
                );
                return Err(ApiError::new(42202, reason));
            }
        };

        let versions = self.subject(subject, with_deleted)?;
        let found = versions
            .into_iter()
            .rfind(|entry| number.is_none_or(|number: i32| number == entry.version));
        found.ok_or_else(|| ApiError::unknown_version(version))
    }
}

fn is_latest(version: &str) -> bool {
    version.eq_ignore_ascii_case("latest") || version == "-1"
}

fn check_subject(subject: &str) -> ApiResult<()> {
    if subject.len() > MAX_SUBJECT_BYTES || subject.contains(char::is_control) {
        let reason = format!(
            "invalid subject: use up to {MAX_SUBJECT_BYTES} bytes, without control characters"
        );
        return Err(ApiError::new(42208, reason));
    }
    Ok(())
}
