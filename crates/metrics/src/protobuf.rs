//! The wire format of Protocol Buffers, as far as OTLP needs it. The macros of `prost` would add four crates to the build of a client.

const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const BYTES: u64 = 2;
const FIXED32: u64 = 5;

/// Writes the fields of one message.
#[derive(Default)]
pub(crate) struct Writer(Vec<u8>);

impl Writer {
    pub(crate) fn varint(&mut self, number: u64, value: u64) -> &mut Self {
        self.push_varint(number << 3 | VARINT).push_varint(value)
    }

    pub(crate) fn fixed64(&mut self, number: u64, value: u64) -> &mut Self {
        self.push_varint(number << 3 | FIXED64).0.extend(value.to_le_bytes());
        self
    }

    pub(crate) fn text(&mut self, number: u64, text: &str) -> &mut Self {
        self.bytes(number, text.as_bytes())
    }

    pub(crate) fn message(&mut self, number: u64, message: &Self) -> &mut Self {
        self.bytes(number, &message.0)
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    fn bytes(&mut self, number: u64, bytes: &[u8]) -> &mut Self {
        self.push_varint(number << 3 | BYTES).push_varint(bytes.len() as u64).0.extend(bytes);
        self
    }

    fn push_varint(&mut self, mut value: u64) -> &mut Self {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
        self
    }
}

/// The fields of one message. They are read without allocation. If a single field is repeated, its last value counts.
#[derive(Clone, Copy, Default)]
pub(crate) struct Fields<'a>(&'a [u8]);

enum FieldValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> Fields<'a> {
    /// Checks that the bytes are a list of complete fields. Nested messages are checked when they are read.
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, String> {
        let mut rest = Self(bytes);
        while !rest.0.is_empty() {
            rest.read_field().ok_or("a field is incomplete or has an unknown wire type")?;
        }
        Ok(Self(bytes))
    }

    /// Returns the bits of a varint or of a field of 64 bits.
    pub(crate) fn number(self, number: u64) -> Option<u64> {
        match self.values(number).last()? {
            FieldValue::Number(value) => Some(value),
            FieldValue::Bytes(_) => None,
        }
    }

    pub(crate) fn text(self, number: u64) -> Result<Option<&'a str>, String> {
        self.bytes(number).last().map(str::from_utf8).transpose().map_err(|error| error.to_string())
    }

    pub(crate) fn message(self, number: u64) -> Result<Option<Self>, String> {
        self.bytes(number).last().map(Self::parse).transpose()
    }

    pub(crate) fn messages(self, number: u64) -> impl Iterator<Item = Result<Self, String>> {
        self.bytes(number).map(Self::parse)
    }

    fn bytes(self, number: u64) -> impl Iterator<Item = &'a [u8]> {
        self.values(number).filter_map(|value| match value {
            FieldValue::Bytes(bytes) => Some(bytes),
            FieldValue::Number(_) => None,
        })
    }

    fn values(mut self, wanted: u64) -> impl Iterator<Item = FieldValue<'a>> {
        let fields = std::iter::from_fn(move || self.read_field());
        fields.filter_map(move |(number, value)| (number == wanted).then_some(value))
    }

    fn read_field(&mut self) -> Option<(u64, FieldValue<'a>)> {
        let key = self.read_varint()?;
        let value = match key & 7 {
            VARINT => FieldValue::Number(self.read_varint()?),
            FIXED64 => FieldValue::Number(u64::from_le_bytes(self.0.split_off(..8)?.try_into().ok()?)),
            FIXED32 => FieldValue::Number(u32::from_le_bytes(self.0.split_off(..4)?.try_into().ok()?).into()),
            BYTES => {
                let length = usize::try_from(self.read_varint()?).ok()?;
                FieldValue::Bytes(self.0.split_off(..length)?)
            }
            _ => return None,
        };
        (key >> 3 != 0).then_some((key >> 3, value))
    }

    fn read_varint(&mut self) -> Option<u64> {
        let length = self.0.iter().take(10).position(|byte| *byte < 0x80)? + 1;
        Some(self.0.split_off(..length)?.iter().rfold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)))
    }
}
