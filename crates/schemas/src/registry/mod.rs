//! [`SchemaRegistry`]: the client of a registry with Confluent's REST API. Confluent:
//! `CachedSchemaRegistryClient`.
//!
//! `Rest` sends the requests on the thread of the `Worker`. A `Cache` keeps the schemas by their
//! ids.

mod cache;
mod rest;
mod settings;
mod worker;

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use milena_security::url::url_encode;
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub(crate) use self::cache::{Cache, Weighted};
use self::rest::Rest;
pub(crate) use self::settings::{Settings, SubjectStrategy};
use self::worker::{Worker, stopped};
use crate::codec::REFERENCES_MAX;
use crate::error::{Error, ErrorKind, Result};
use crate::parsed::{ParsedSchema, check_size, too_many_references};
use crate::schema::{Format, Reference, Schema, SchemaVersion, Version};
use crate::wire::SchemaId;

/// The maximum depth of references. Each level uses the stack of the task.
const REFERENCE_DEPTH_MAX: usize = 32;

/// The client of a schema registry, with a cache. Cheap to clone: create one, and share it.
///
/// Its requests run on a thread of its own, so its futures work with any executor. It does not
/// repeat a failed request, but tries each URL once. All methods can fail with
/// [`ErrorKind::Unavailable`] and [`ErrorKind::Denied`].
///
/// ```no_run
/// # async fn run() -> Result<(), milena::BoxError> {
/// use milena_schemas::{Format, Schema, SchemaRegistry};
///
/// let registry = SchemaRegistry::new("http://localhost:8081")?;
/// registry.register("orders-key", &Schema::new(Format::Avro, r#""string""#)).await?;
/// println!("{:?}", registry.subjects().await?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct SchemaRegistry(Arc<Shared>);

struct Shared {
    settings: Settings,
    rest: Rest,
    worker: Worker,
    schemas: Arc<Cache<SchemaId, KnownSchema>>,
}

/// A schema that records can use.
pub(crate) struct KnownSchema {
    /// `None` if it was found by its GUID, and the registry has not sent the number.
    pub(crate) number: Option<i32>,
    /// A parse error is cached too, because the schema of an id never changes.
    pub(crate) parsed: Result<ParsedSchema>,
}

impl Weighted for KnownSchema {
    fn size(&self) -> usize {
        self.parsed.as_ref().map_or(0, ParsedSchema::size)
    }
}

/// The response to a registration.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Registered {
    pub(crate) id: i32,
    pub(crate) guid: Option<String>,
    /// The rules that the subject has added.
    pub(crate) rule_set: Option<serde_json::Value>,
}

/// A response with a schema. Only newer registries have GUIDs.
#[derive(Deserialize)]
pub(crate) struct Stored {
    pub(crate) id: Option<i32>,
    pub(crate) guid: Option<String>,
    #[serde(flatten)]
    pub(crate) schema: Schema,
}

/// The references that were visited, and the texts of the finished ones.
#[derive(Clone, Default)]
struct Resolution {
    seen: Vec<Reference>,
    open: Vec<Reference>,
    texts: Vec<(String, String)>,
    /// The references that were left out, because an earlier one has their name.
    shadowed: Vec<Reference>,
}

fn subject_path(subject: &str) -> String {
    format!("/subjects/{}", url_encode(subject).expose())
}

fn in_subject(subject: &str) -> impl Fn(Error) -> Error {
    move |error| error.context(format_args!("subject `{subject}`"))
}

impl SchemaRegistry {
    /// Creates a client with the default settings. It sends no request yet. Several URLs are
    /// separated by commas.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn new(url: &str) -> Result<Self> {
        Self::from_settings([("schema.registry.url", url)])
    }

    /// Creates a client from the settings of Confluent's clients, such as `schema.registry.url` and
    /// `basic.auth.user.info`. The book lists them. It skips the settings of other clients, and
    /// reads the certificates.
    ///
    /// # Errors
    /// A value is invalid or missing, or a name that begins with `schema.registry.` is unknown.
    pub fn from_settings(
        pairs: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<Self> {
        let mut settings = Settings::default();
        for (name, value) in pairs {
            settings.set(name.as_ref(), value.as_ref())?;
        }

        let rest = Rest::new(&settings)?;
        Ok(Self(Arc::new(Shared {
            settings,
            rest,
            worker: Worker::default(),
            schemas: Arc::default(),
        })))
    }

    /// Whether [`from_settings`](Self::from_settings) reads this setting. With it, a program can
    /// split one properties file.
    pub fn is_setting(name: &str) -> bool {
        Settings::is_setting(name)
    }

    /// Returns the URLs, without user and password.
    pub fn url(&self) -> &str {
        &self.0.rest.url
    }

    /// Returns the names of all subjects.
    ///
    /// # Errors
    /// The registry cannot be asked.
    pub async fn subjects(&self) -> Result<Vec<String>> {
        self.call("GET", "/subjects".to_owned(), None).await
    }

    /// Returns the numbers of a subject's versions.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`]: there is no such subject.
    pub async fn versions(&self, subject: &str) -> Result<Vec<i32>> {
        self.call("GET", format!("{}/versions", subject_path(subject)), None)
            .await
            .map_err(in_subject(subject))
    }

    /// Returns a version of a subject.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`]: there is no such subject or version.
    pub async fn version(&self, subject: &str, version: Version) -> Result<SchemaVersion> {
        self.get_version(subject, version, "").await
    }

    /// Returns the schema with this id.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`]: there is no such schema.
    pub async fn schema_by_id(&self, id: i32) -> Result<Schema> {
        let stored = self.get_schema(SchemaId::Number(id)).await;
        stored
            .map(|stored| stored.schema)
            .map_err(|error| error.context(format_args!("schema {id}")))
    }

    /// Adds a version to a subject, unless the subject has this schema already. Returns the
    /// schema's id.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidSchema`], or [`ErrorKind::Incompatible`] with the reasons.
    pub async fn register(&self, subject: &str, schema: &Schema) -> Result<i32> {
        self.post::<Registered>(subject, "/versions", schema).await.map(|registered| registered.id)
    }

    /// Returns the version of a subject that has this schema.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`]: there is none.
    pub async fn look_up(&self, subject: &str, schema: &Schema) -> Result<SchemaVersion> {
        self.post(subject, "", schema).await
    }

    /// Returns the reasons why the subject would refuse this schema as its next version. Empty if
    /// it is compatible.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidSchema`]. Some registries return [`ErrorKind::NotFound`] for a new
    /// subject.
    pub async fn check(&self, subject: &str, schema: &Schema) -> Result<Vec<String>> {
        #[derive(Deserialize)]
        struct Verdict {
            is_compatible: bool,
            messages: Option<Vec<String>>,
        }

        let ask = |version: &str| {
            let path =
                format!("/compatibility{}/versions{version}?verbose=true", subject_path(subject));
            self.call::<Verdict>("POST", path, Some(schema))
        };

        let verdict = match ask("").await {
            // Karapace has only the check against a version.
            Err(error) if error.is_foreign_response() => ask("/latest").await,
            verdict => verdict,
        };

        Ok(match verdict.map_err(in_subject(subject))? {
            Verdict { is_compatible: true, .. } => Vec::new(),
            Verdict { messages: Some(reasons), .. } if !reasons.is_empty() => reasons,
            _ => vec!["the registry has not given a reason".to_owned()],
        })
    }

    /// Deletes a version, or all versions of a subject, and returns their version numbers.
    ///
    /// After a soft delete, records with these schemas can still be read. `permanent` removes them,
    /// even if they are soft-deleted already.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`], or [`ErrorKind::Refused`] if another schema refers to the version.
    pub async fn delete(
        &self,
        subject: &str,
        version: Option<Version>,
        permanent: bool,
    ) -> Result<Vec<i32>> {
        // A request must mean the same when it is sent again. If a server deletes `latest` and its
        // response is lost, the next URL would delete the version before that one too.
        let version = match version {
            Some(Version::Latest) => Some(self.version(subject, Version::Latest).await?.version),
            Some(Version::Number(number)) => Some(number),
            None => None,
        };

        match self.send_delete(subject, version, "").await {
            Ok(_) if permanent => {}
            // The subject or version may be soft-deleted already.
            Err(error) if permanent && error.kind() == ErrorKind::NotFound => {}
            result => return result,
        }

        self.send_delete(subject, version, "?permanent=true").await
    }

    async fn send_delete(
        &self,
        subject: &str,
        version: Option<i32>,
        query: &str,
    ) -> Result<Vec<i32>> {
        let path = subject_path(subject);
        let deleted = match version {
            Some(version) => self
                .call("DELETE", format!("{path}/versions/{version}{query}"), None)
                .await
                .map(|one| vec![one]),
            None => self.call("DELETE", format!("{path}{query}"), None).await,
        };
        deleted.map_err(in_subject(subject))
    }

    /// Returns the level that applies to a subject, such as `BACKWARD`: its own, or else that of
    /// the registry.
    ///
    /// # Errors
    /// The registry cannot be asked.
    pub async fn compatibility_level(&self, subject: &str) -> Result<String> {
        #[derive(Deserialize)]
        struct Config {
            #[serde(rename = "compatibilityLevel")]
            level: Option<String>,
        }

        let path = format!("/config/{}?defaultToGlobal=true", url_encode(subject).expose());
        match self.call("GET", path, None).await {
            Ok(Config { level: Some(level) }) => return Ok(level),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }

        let global: Config = self.call("GET", "/config".to_owned(), None).await?;
        global.level.ok_or_else(|| {
            Error::new(ErrorKind::NotFound, "the registry has no compatibility level")
        })
    }

    /// Gets the references of a schema from the registry, and parses it.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidSchema`]: also if a reference is missing, or if references form a cycle.
    pub async fn parse(&self, schema: &Schema) -> Result<ParsedSchema> {
        let mut resolution = Resolution::default();
        self.resolve(schema, &mut resolution).await?;
        self.parse_resolved(schema, resolution).await
    }

    /// Registers the references of a local schema, such as the imports of a `.proto` file, each
    /// with its name as the subject. Returns the schema with these references, which is not yet
    /// registered. With `auto.register.schemas=false`, they are only looked up.
    ///
    /// # Errors
    /// Those of [`register`](Self::register) and [`look_up`](Self::look_up).
    pub async fn register_imports(&self, parsed: &ParsedSchema) -> Result<Schema> {
        if self.settings().auto_registers {
            parsed.check_names()?;
        }

        let format = parsed.format();
        let mut known = Vec::new();
        for (name, text) in parsed.references() {
            let schema = with_references(format, text, &known)?;
            if self.settings().auto_registers {
                self.register(name, &schema).await?;
            }
            let version = self.look_up(name, &schema).await?.version;
            known.push(Reference { name: name.clone(), subject: name.clone(), version });
        }

        with_references(format, parsed.text(), &known)
    }
}

/// For the serializers.
impl SchemaRegistry {
    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    pub(crate) fn worker(&self) -> &Worker {
        &self.0.worker
    }

    pub(crate) async fn sleep(&self, pause: Duration) -> Result<()> {
        let sleep = async move {
            tokio::time::sleep(pause).await;
            Ok(())
        };
        self.worker().run(sleep).await
    }

    /// Runs work that needs much CPU time.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.worker()
            .run(async move { tokio::task::spawn_blocking(work).await.map_err(stopped)? })
            .await
    }

    /// Like [`parse`](Self::parse), for a program's own schema that will determine the bytes of its
    /// records. Fails if Avro's references lead to two encodings for one name.
    ///
    /// Suppose that an order refers to version 2 of `Address`, and to a `Customer` that still
    /// refers to version 1. Java's client then uses the first one for both, and Python's the last.
    /// A registry can also return the references in another order than the program has. Avro's data
    /// has no field names, so a reader with the other version gets wrong values without an error.
    pub(crate) async fn parse_unambiguous(&self, schema: &Schema) -> Result<ParsedSchema> {
        let mut resolution = Resolution::default();
        self.resolve(schema, &mut resolution).await?;

        #[cfg(feature = "avro")]
        if schema.format == Format::Avro {
            self.check_shadowed(resolution.clone()).await?;
        }

        self.parse_resolved(schema, resolution).await
    }

    /// Checks that each Avro schema that was left out has the encoding of the one that is used.
    #[cfg(feature = "avro")]
    async fn check_shadowed(&self, mut found: Resolution) -> Result<()> {
        let mut checked = 0;
        while let Some(other) = found.shadowed.get(checked).cloned() {
            checked += 1;
            let Some(first) = found.seen.iter().find(|seen| seen.name == other.name) else {
                continue;
            };

            let first_schema = self.get_reference(first).await?.schema;
            let other_schema = self.get_reference(&other).await?.schema;
            if first_schema == other_schema {
                continue;
            }

            let used = self.parse(&first_schema).await?;
            let left_out = self.parse(&other_schema).await?;
            let is_same = match (used.avro(), left_out.avro()) {
                (Some(used), Some(left_out)) => used.has_same_encoding(left_out),
                _ => false,
            };
            if !is_same {
                return Err(Error::invalid_schema(format_args!(
                    "the references lead to two schemas for `{}`, version {} of `{}` and version \
                     {} of `{}`: make them all refer to the same version",
                    first.name, first.version, first.subject, other.version, other.subject
                )));
            }

            // Another client also follows the references of the version that we left out.
            self.resolve(&other_schema, &mut found).await?;
        }
        Ok(())
    }

    async fn parse_resolved(&self, schema: &Schema, found: Resolution) -> Result<ParsedSchema> {
        let format = schema.format;
        let text = schema.text.clone();
        let shadowed = match found.shadowed.first() {
            Some(reference) if format == Format::Avro => Some(reference.name.clone()),
            _ => None,
        };
        self.blocking(move || ParsedSchema::parse_resolved(format, &text, &found.texts, shadowed))
            .await
    }

    pub(crate) async fn known_schema(&self, id: SchemaId) -> Result<Arc<KnownSchema>> {
        if let Some(known) = self.0.schemas.with(&id, Arc::clone) {
            return Ok(known);
        }

        let registry = self.clone();
        let load = async move {
            let Stored { id: number, schema, .. } = registry.get_schema(id).await?;
            let parsed = match schema.refuse_rules() {
                Ok(()) => registry.parse(&schema).await,
                Err(error) => Err(error),
            };

            match parsed {
                // Do not cache this error permanently: the registry may come back, or a missing
                // reference may still be registered.
                Err(error) if error.is_unavailable() || !schema.references.is_empty() => Err(error),
                parsed => Ok(KnownSchema {
                    number: if let SchemaId::Number(id) = id { Some(id) } else { number },
                    parsed,
                }),
            }
        };

        Box::pin(self.0.schemas.get(self.worker(), id, Box::pin(load))).await
    }

    pub(crate) async fn post<T: DeserializeOwned + Send + 'static>(
        &self,
        subject: &str,
        path: &str,
        schema: &Schema,
    ) -> Result<T> {
        let query = if self.settings().normalizes { "?normalize=true" } else { "" };
        self.call("POST", format!("{}{path}{query}", subject_path(subject)), Some(schema))
            .await
            .map_err(in_subject(subject))
    }

    pub(crate) async fn get_version<T: DeserializeOwned + Send + 'static>(
        &self,
        subject: &str,
        version: Version,
        query: &str,
    ) -> Result<T> {
        self.call("GET", format!("{}/versions/{version}{query}", subject_path(subject)), None)
            .await
            .map_err(in_subject(subject))
    }

    async fn get_schema(&self, id: SchemaId) -> Result<Stored> {
        let kind = if matches!(id, SchemaId::Number(_)) { "ids" } else { "guids" };
        self.call("GET", format!("/schemas/{kind}/{id}"), None).await.map_err(|error| {
            match error.kind() {
                ErrorKind::NotFound => error.context("the registry does not have it"),
                _ => error,
            }
        })
    }

    async fn get_reference(&self, reference: &Reference) -> Result<Stored> {
        let Reference { name, subject, version } = reference;
        let (version, query) = if *version < 0 {
            (Version::Latest, "")
        } else {
            (Version::Number(*version), "?deleted=true")
        };

        self.get_version(subject, version, query).await.map_err(|error| {
            let kind = if error.is_unavailable() { error.kind() } else { ErrorKind::InvalidSchema };
            error.with_kind(kind).context(format_args!("reference `{name}`"))
        })
    }

    async fn call<T: DeserializeOwned + Send + 'static>(
        &self,
        method: &'static str,
        path: String,
        schema: Option<&Schema>,
    ) -> Result<T> {
        let sent = schema.map(|schema| Schema {
            text: schema.format.standard_text(&schema.text).into(),
            ..schema.clone()
        });
        let body = match &sent {
            Some(schema) => serde_json::to_vec(schema).map_err(Error::invalid_schema)?,
            None => Vec::new(),
        };

        let registry = self.clone();
        self.worker()
            .run(Box::pin(async move { registry.0.rest.call(method, &path, &body).await }))
            .await
    }

    /// Adds the texts of the direct and indirect references, each after its own. If two versions
    /// have the same name, the first one wins, as in Java.
    fn resolve<'a>(
        &'a self,
        schema: &'a Schema,
        found: &'a mut Resolution,
    ) -> Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>> {
        Box::pin(async move {
            for reference in &schema.references {
                let name = &reference.name;
                if found.open.contains(reference) {
                    return Err(Error::invalid_schema(format_args!(
                        "the references form a cycle at `{name}`"
                    )));
                }
                if let Some(first) = found.seen.iter().find(|seen| seen.name == *name) {
                    let is_new = first != reference && !found.shadowed.contains(reference);
                    if is_new && found.shadowed.len() < REFERENCES_MAX {
                        found.shadowed.push(reference.clone());
                    }
                    continue;
                }
                if found.seen.len() >= REFERENCES_MAX {
                    return Err(too_many_references());
                }
                if found.open.len() >= REFERENCE_DEPTH_MAX {
                    return Err(Error::invalid_schema(format_args!(
                        "the references have more than {REFERENCE_DEPTH_MAX} levels"
                    )));
                }

                let stored = self.get_reference(reference).await?;
                check_size(&stored.schema.text, &found.texts)?;

                found.seen.push(reference.clone());
                found.open.push(reference.clone());
                self.resolve(&stored.schema, found).await?;
                found.open.pop();
                found.texts.push((name.clone(), stored.schema.text));
            }
            Ok(())
        })
    }
}

/// Builds a schema with its references. A Protobuf file gets those that it imports, and the other
/// formats get all of `known`.
fn with_references(format: Format, text: &str, known: &[Reference]) -> Result<Schema> {
    let mut schema = Schema::new(format, text);
    schema.references = match format {
        #[cfg(feature = "protobuf")]
        Format::Protobuf => {
            let imports =
                crate::parsed::on_parser_thread(format, || crate::protobuf::imports(text))?;
            known.iter().filter(|reference| imports.contains(&reference.name)).cloned().collect()
        }
        _ => known.to_vec(),
    };
    Ok(schema)
}

impl fmt::Debug for SchemaRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SchemaRegistry").field(&self.url()).finish()
    }
}
