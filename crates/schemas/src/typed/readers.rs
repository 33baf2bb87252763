//! [`Readers`]: a deserializer's schemas by their ids.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use milena::engines::{self, Activity, Warnings};
use milena::record::Part;

use super::readable_record::{ReadableRecord, wait_for_schema};
use crate::error::{Error, ErrorKind, Result};
use crate::parsed::ParsedSchema;
use crate::registry::{Cache, SchemaRegistry, Weighted};
use crate::schema::Format;
use crate::wire::{Framed, SchemaId, data_of, in_record};

/// The pauses between the requests to a registry that is down. The first one lets the cached error
/// expire.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// What a format needs to read the data of one schema.
pub(super) trait ReadState: Sized + Send + Sync + 'static {
    const FORMAT: Format;
    /// What the program has told the deserializer.
    type Target: Send + Sync + 'static;

    fn prepare(writer: &ParsedSchema, target: &Self::Target) -> Result<Self>;
}

struct Reader<P> {
    prepared: Result<P>,
    size: usize,
}

impl<P: ReadState> Weighted for Reader<P> {
    fn size(&self) -> usize {
        self.size
    }
}

pub(super) struct Readers<P: ReadState> {
    registry: SchemaRegistry,
    target: Arc<P::Target>,
    cache: Arc<Cache<SchemaId, Reader<P>>>,
    pub(super) max_wait: Duration,
    /// Shared by all records that wait for the registry. Its clock starts at `created_at`.
    warnings: Arc<Mutex<Warnings>>,
    created_at: Instant,
}

impl<P: ReadState> Readers<P> {
    pub(super) fn new(registry: &SchemaRegistry, target: P::Target) -> Self {
        Self {
            registry: registry.clone(),
            target: Arc::new(target),
            cache: Arc::default(),
            max_wait: Duration::MAX,
            warnings: Arc::default(),
            created_at: Instant::now(),
        }
    }

    /// Starts with an empty cache, because its entries depend on the target.
    pub(super) fn with_target(self, target: P::Target) -> Self {
        Self { target: Arc::new(target), cache: Arc::default(), ..self }
    }

    /// Calls `read` with the schema of the key or the value. Waits only for an unknown id.
    #[inline]
    pub(super) async fn read<T>(
        &self,
        record: &impl ReadableRecord,
        part: Part,
        read: fn(&P, &Framed<'_>) -> Result<T>,
    ) -> Result<T> {
        let original = record;
        let record = &*record.to_consumer_record();
        let unreadable = |error| {
            original.note_unreadable();
            in_record(error, record, part)
        };

        let null = || {
            Error::new(ErrorKind::NoSchema, "it is null: check for that before you deserialize it")
        };
        let framed =
            data_of(record, part).ok_or_else(null).and_then(|data| Framed::new(record, part, data));
        let framed = framed.map_err(unreadable)?;

        let fail = |error: Error| unreadable(error.context(format_args!("schema {}", framed.id)));
        let read = |reader: &Arc<Reader<P>>| {
            read(reader.prepared.as_ref().map_err(Error::clone)?, &framed)
        };
        if let Some(result) = self.cache.with(&framed.id, read) {
            return result.map_err(fail);
        }

        // Boxed, so that the future of the common case stays small.
        let reader = Box::pin(wait_for_schema(original, self.wait_for(framed.id))).await;
        reader.and_then(|reader| read(&reader)).map_err(fail)
    }

    /// Waits for a schema while the registry is down, for up to `max_wait`. An immediate error
    /// would lose records, because many programs log an error and continue with the next record.
    async fn wait_for(&self, id: SchemaId) -> Result<Arc<Reader<P>>> {
        let started_at = Instant::now();
        let mut pause = FIRST_PAUSE;
        loop {
            let load = Box::pin(load(self.registry.clone(), id, Arc::clone(&self.target)));
            match self.cache.get(self.registry.worker(), id, load).await {
                Err(error) if error.is_unavailable() && started_at.elapsed() < self.max_wait => {
                    self.report_wait(id, &error, started_at);
                    self.registry
                        .sleep(pause.min(self.max_wait.saturating_sub(started_at.elapsed())))
                        .await?;
                    pause = PAUSE_MAX.min(pause * 2);
                }
                result => return result,
            }
        }
    }

    fn report_wait(&self, id: SchemaId, error: &Error, started_at: Instant) {
        let [since, now] = [started_at, Instant::now()]
            .map(|at| engines::Instant::ORIGIN + (at - self.created_at));
        let mut warnings = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        warnings.note_failing(Activity::LoadSchema, id, error, since, now);
    }
}

async fn load<P: ReadState>(
    registry: SchemaRegistry,
    id: SchemaId,
    target: Arc<P::Target>,
) -> Result<Reader<P>> {
    let known = registry.known_schema(id).await?;
    let size = known.size();

    let prepare = move || match &known.parsed {
        Ok(writer) if writer.format() == P::FORMAT => P::prepare(writer, &target),
        Ok(writer) => Err(Error::invalid_record(format_args!(
            "it is {}, and the deserializer reads {}",
            writer.format(),
            P::FORMAT
        ))),
        Err(error) => Err(error.clone()),
    };

    match registry.blocking(prepare).await {
        Err(error) if error.is_unavailable() => Err(error),
        prepared => Ok(Reader { prepared, size }),
    }
}

impl<P: ReadState> Clone for Readers<P> {
    fn clone(&self) -> Self {
        let target = Arc::clone(&self.target);
        let cache = Arc::clone(&self.cache);
        Self {
            registry: self.registry.clone(),
            target,
            cache,
            max_wait: self.max_wait,
            warnings: Arc::clone(&self.warnings),
            created_at: self.created_at,
        }
    }
}

impl<P: ReadState> fmt::Debug for Readers<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.registry.fmt(f)
    }
}

/// The methods of all deserializers. Each has the field `readers`, and a function `decode`.
macro_rules! deserializer_methods {
    ($($bound:tt)+) => {
        /// Returns the record's value.
        ///
        /// With a known schema, the future is ready at once. Otherwise it gets the schema, and
        /// **waits while the registry is down** or denies the request, with a warning in the log.
        /// It can be dropped at any time. If it was waiting, a share consumer releases the record,
        /// as it does after an error.
        ///
        /// # Errors
        /// The record is at fault: it is null, has no schema id or an unknown one, is truncated, or
        /// does not fit `T`. Or its schema is invalid, or has rules. The error is of the kind
        /// [unavailable](crate::Error::is_unavailable) only after [`max_wait`](Self::max_wait) has
        /// passed.
        #[inline]
        pub fn value<T: $($bound)+>(
            &self,
            record: &impl $crate::typed::readable_record::ReadableRecord,
        ) -> impl Future<Output = Result<T>> + Send {
            self.readers.read(record, Part::Value, Self::decode)
        }

        /// Like [`value`](Self::value), for the key.
        ///
        /// # Errors
        /// The same as there.
        #[inline]
        pub fn key<T: $($bound)+>(
            &self,
            record: &impl $crate::typed::readable_record::ReadableRecord,
        ) -> impl Future<Output = Result<T>> + Send {
            self.readers.read(record, Part::Key, Self::decode)
        }

        /// Fails instead of sending more requests, if the registry is still down after this time.
        /// By default there is no limit. A request that hangs still lasts until its own timeout,
        /// such as `http.read.timeout.ms`.
        ///
        /// The program must then not skip a record whose error [is
        /// unavailable](crate::Error::is_unavailable). A processor never does.
        #[must_use]
        pub fn max_wait(mut self, time: std::time::Duration) -> Self {
            self.readers.max_wait = time;
            self
        }
    };
}
pub(super) use deserializer_methods;
