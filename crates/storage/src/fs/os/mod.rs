//! The code that differs between operating systems. Both modules have the same items.

#[cfg(unix)]
mod unix;
#[cfg(not(unix))]
mod windows;

#[cfg(unix)]
pub(super) use self::unix::*;
#[cfg(not(unix))]
pub(super) use self::windows::*;
