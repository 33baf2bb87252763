//! Timeouts, clocks, and the traits for runtimes and for the values that accompany a record.

#![allow(unsafe_code, reason = "the signatures have raw pointers")]

use std::ffi::{CStr, c_char, c_void};
use std::ops::SubAssign;
use std::pin::Pin;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures_channel::oneshot;

use crate::notifier::block_on;

/// Replaces "no limit" where Milena needs a duration.
pub(crate) const UNLIMITED: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Returns the version of librdkafka whose properties this crate has, as a number and as text.
pub fn get_rdkafka_version() -> (i32, String) {
    (0x0210_00ff, concat!("2.16.0-milena-", env!("CARGO_PKG_VERSION")).to_owned())
}

/// How long a call may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timeout {
    /// At most this long.
    After(Duration),
    /// Without a limit.
    Never,
}

impl Timeout {
    pub(crate) fn duration(self) -> Duration {
        match self {
            Self::After(duration) => duration.min(UNLIMITED),
            Self::Never => UNLIMITED,
        }
    }

    pub(crate) fn deadline(self) -> Option<Instant> {
        (self != Self::Never).then(|| Instant::now() + self.duration())
    }
}

impl SubAssign for Timeout {
    fn sub_assign(&mut self, other: Self) {
        if let Self::After(left) = self {
            *left = left.saturating_sub(other.duration());
        }
    }
}

impl From<Duration> for Timeout {
    fn from(duration: Duration) -> Self {
        Self::After(duration)
    }
}

impl From<Option<Duration>> for Timeout {
    fn from(duration: Option<Duration>) -> Self {
        duration.map_or(Self::Never, Self::After)
    }
}

/// Returns the milliseconds since the Unix epoch; 0 for earlier times.
pub fn millis_to_epoch(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Returns the current time in milliseconds since the Unix epoch.
pub fn current_time_millis() -> i64 {
    millis_to_epoch(SystemTime::now())
}

/// Copies a C string.
///
/// # Safety
/// Like [`CStr::from_ptr`].
pub unsafe fn cstr_to_owned(text: *const c_char) -> String {
    // SAFETY: the caller guarantees it.
    String::from_utf8_lossy(unsafe { CStr::from_ptr(text) }.to_bytes()).into()
}

/// A value that accompanies a record to its delivery callback. The producer stores it as one
/// pointer.
pub trait IntoOpaque: Send + Sync + Sized {
    /// Converts the value.
    fn into_ptr(self) -> *mut c_void;

    /// Takes the value back.
    ///
    /// # Safety
    /// The pointer comes from `into_ptr` of the same type, and is used once.
    unsafe fn from_ptr(pointer: *mut c_void) -> Self;
}

impl IntoOpaque for () {
    fn into_ptr(self) -> *mut c_void {
        0.into_ptr()
    }

    unsafe fn from_ptr(_: *mut c_void) {}
}

impl IntoOpaque for usize {
    fn into_ptr(self) -> *mut c_void {
        std::ptr::without_provenance_mut(self)
    }

    unsafe fn from_ptr(pointer: *mut c_void) -> Self {
        pointer.addr()
    }
}

macro_rules! opaque_pointers {
    ($($pointer:ident),*) => {$(
        impl<T: Send + Sync> IntoOpaque for $pointer<T> {
            fn into_ptr(self) -> *mut c_void {
                Self::into_raw(self) as *mut c_void
            }

            unsafe fn from_ptr(pointer: *mut c_void) -> Self {
                // SAFETY: it comes from `into_raw`, and is used once.
                unsafe { Self::from_raw(pointer.cast::<T>()) }
            }
        }
    )*};
}

opaque_pointers!(Box, Arc);

/// An async runtime. The clients accept one as a type parameter, but use their own timers.
pub trait AsyncRuntime: Send + Sync + 'static {
    /// The future of [`delay_for`](Self::delay_for).
    type Delay: Future<Output = ()> + Send;

    /// Runs a task in the background.
    fn spawn<T: Future<Output = ()> + Send + 'static>(task: T);

    /// Returns a future that is ready after this time.
    fn delay_for(duration: Duration) -> Self::Delay;
}

/// The runtime of clients that name none.
pub type DefaultRuntime = TokioRuntime;

/// The caller's tokio runtime.
pub struct TokioRuntime;

impl AsyncRuntime for TokioRuntime {
    type Delay = tokio::time::Sleep;

    fn spawn<T: Future<Output = ()> + Send + 'static>(task: T) {
        tokio::spawn(task);
    }

    fn delay_for(duration: Duration) -> Self::Delay {
        tokio::time::sleep(duration)
    }
}

/// A thread for each task and each delay.
pub struct NaiveRuntime;

impl AsyncRuntime for NaiveRuntime {
    type Delay = Pin<Box<dyn Future<Output = ()> + Send>>;

    fn spawn<T: Future<Output = ()> + Send + 'static>(task: T) {
        thread::spawn(|| block_on(None, task));
    }

    fn delay_for(duration: Duration) -> Self::Delay {
        // The thread waits until the time is up, or until the future is dropped. It then drops
        // `running`, which completes the future.
        let (mut running, ended) = oneshot::channel::<()>();
        thread::spawn(move || {
            block_on(Timeout::After(duration).deadline(), running.cancellation())
        });
        Box::pin(async { _ = ended.await })
    }
}
