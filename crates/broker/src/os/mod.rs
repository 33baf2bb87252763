//! The code that differs between operating systems. Both modules have the same items.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

/// The size of a volume, and how much of it this process can still use.
pub(crate) struct VolumeBytes {
    pub(crate) total: i64,
    pub(crate) usable: i64,
}

#[cfg(unix)]
pub(crate) use self::unix::*;
#[cfg(windows)]
pub(crate) use self::windows::*;
