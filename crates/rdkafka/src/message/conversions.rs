//! Keys and values as bytes.

/// A type that bytes can be viewed as.
pub trait FromBytes {
    /// Why the bytes are not of this type.
    type Error;

    /// Returns the view.
    fn from_bytes(bytes: &[u8]) -> Result<&Self, Self::Error>;
}

impl FromBytes for [u8] {
    type Error = ();

    fn from_bytes(bytes: &[u8]) -> Result<&Self, ()> {
        Ok(bytes)
    }
}

impl FromBytes for str {
    type Error = std::str::Utf8Error;

    fn from_bytes(bytes: &[u8]) -> Result<&Self, Self::Error> {
        Self::from_utf8(bytes)
    }
}

/// A type that can be a key, a payload or the value of a header.
pub trait ToBytes {
    /// Returns the bytes to send.
    fn to_bytes(&self) -> &[u8];
}

macro_rules! bytes_by_reference {
    ($($type:ty),*) => {$(
        impl ToBytes for $type {
            fn to_bytes(&self) -> &[u8] {
                self.as_ref()
            }
        }
    )*};
}

bytes_by_reference!([u8], str, Vec<u8>, String);

impl<const N: usize> ToBytes for [u8; N] {
    fn to_bytes(&self) -> &[u8] {
        self
    }
}

impl<T: ToBytes> ToBytes for &T {
    fn to_bytes(&self) -> &[u8] {
        T::to_bytes(self)
    }
}

impl ToBytes for () {
    fn to_bytes(&self) -> &[u8] {
        b""
    }
}
