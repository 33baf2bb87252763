//! [`ParsedSchema`]: a schema with its references, ready for use.

use std::any::Any;
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[cfg(feature = "avro")]
use crate::avro::AvroSchema;
use crate::codec::{Codec, REFERENCES_MAX, SCHEMA_BYTES_MAX};
use crate::error::{Error, ErrorKind, Result};
#[cfg(feature = "json")]
use crate::json::JsonSchema;
#[cfg(feature = "protobuf")]
use crate::protobuf::ProtobufSchema;
use crate::schema::Format;

/// The stack size of the parser's thread. The libraries recurse for each level of a schema and for
/// each import, and both are limited.
const PARSER_STACK_BYTES: usize = 16 << 20;

/// A schema with its references resolved, and checked against the limits for size and depth. Cheap
/// to clone.
#[derive(Clone)]
pub struct ParsedSchema(Arc<Parts>);

struct Parts {
    format: Format,
    text: String,
    references: Vec<(String, String)>,
    /// An Avro type of which the references have more than one version. The first one is used.
    shadowed_type: Option<String>,
    codec: Box<dyn Codec>,
}

impl ParsedSchema {
    /// Parses a schema. It reads no file and sends no request.
    ///
    /// `references` has the name and the text of all direct and indirect references, each after
    /// those that it uses. A Protobuf text can also be a `FileDescriptorProto` in base64.
    ///
    /// # Errors
    /// The schema is invalid or exceeds a limit, or the feature for its format is off.
    pub fn parse(format: Format, text: &str, references: &[(String, String)]) -> Result<Self> {
        let parsed = Self::parse_registered(format, text, references)?;
        on_parser_thread(format, || parsed.codec().check())?;
        Ok(parsed)
    }

    /// Like `parse`, but accepts faults that do not hinder a reader, such as a wrong default.
    pub(crate) fn parse_registered(
        format: Format,
        text: &str,
        references: &[(String, String)],
    ) -> Result<Self> {
        Self::parse_resolved(format, text, references, None)
    }

    /// Like `parse_registered`, if `references` may leave out another version of an Avro type.
    pub(crate) fn parse_resolved(
        format: Format,
        text: &str,
        references: &[(String, String)],
        shadowed_type: Option<String>,
    ) -> Result<Self> {
        check_size(text, references)?;
        let codec = on_parser_thread(format, || -> Result<Box<dyn Codec>> {
            match format {
                #[cfg(feature = "avro")]
                Format::Avro => Ok(Box::new(AvroSchema::parse(text, references)?)),
                #[cfg(feature = "protobuf")]
                Format::Protobuf => Ok(Box::new(ProtobufSchema::parse(text, references)?)),
                #[cfg(feature = "json")]
                Format::Json => Ok(Box::new(JsonSchema::parse(text, references)?)),
                #[cfg(not(all(feature = "avro", feature = "protobuf", feature = "json")))]
                _ => {
                    let feature = format.to_string().to_lowercase();
                    let text = format!("{format} needs the feature `{feature}` of milena-schemas");
                    Err(Error::new(ErrorKind::Unsupported, text))
                }
            }
        })?;

        Ok(Self(Arc::new(Parts {
            format,
            text: text.to_owned(),
            references: references.to_vec(),
            shadowed_type,
            codec,
        })))
    }

    /// Checks the names against the rules for a new schema. Parsing accepts all names, because
    /// registries have such schemas.
    ///
    /// # Errors
    /// A name in an Avro schema is not allowed by its specification, such as `my-db` or `größe`.
    pub fn check_names(&self) -> Result<()> {
        self.codec()
            .check_names()
            .map_err(|error| error.context(format_args!("invalid {} schema", self.format())))
    }

    /// Reads an `.avsc`, `.proto` or `.json` file. The imports of a `.proto` file are searched in
    /// its folder. Blocks.
    ///
    /// # Errors
    /// A file cannot be read, or see [`parse`](Self::parse).
    pub fn from_file(path: &Path) -> Result<Self> {
        Self::from_file_with_includes(path, &[])
    }

    /// Like [`from_file`](Self::from_file), but searches imports in these folders first, in their
    /// order, as `protoc -I` does.
    ///
    /// # Errors
    /// The same as for [`from_file`](Self::from_file). The error for a missing import lists the
    /// folders.
    #[cfg_attr(
        not(feature = "protobuf"),
        expect(unused_variables, reason = "only Protobuf has imports")
    )]
    pub fn from_file_with_includes(path: &Path, includes: &[PathBuf]) -> Result<Self> {
        let parse = || {
            let format = Format::of_path(path)
                .ok_or_else(|| Error::config("the name must end in .avsc, .proto or .json"))?;
            let text = read(path)?;
            let references = match format {
                #[cfg(feature = "protobuf")]
                Format::Protobuf => read_imports(path, includes, &text)?,
                _ => Vec::new(),
            };
            Self::parse(format, &text, &references)
        };
        parse().map_err(|error| error.context(format_args!("`{}`", path.display())))
    }

    /// Returns the language of the schema.
    pub fn format(&self) -> Format {
        self.0.format
    }

    /// Returns the text that was parsed.
    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// Returns the name and the text of all references.
    pub fn references(&self) -> &[(String, String)] {
        &self.0.references
    }

    /// Returns the full names of the messages in a Protobuf file, in their order. Empty for the
    /// other formats.
    pub fn messages(&self) -> Vec<String> {
        #[cfg(feature = "protobuf")]
        if let Some(schema) = self.protobuf() {
            return schema.message_names();
        }
        Vec::new()
    }

    /// Reads Avro data that was written with this schema, and has no schema id. With `reader`, it
    /// is converted to that schema first.
    ///
    /// # Errors
    /// A schema is not Avro, or the data does not fit.
    #[cfg(feature = "avro")]
    #[inline]
    pub fn read_avro<T: serde::de::DeserializeOwned>(
        &self,
        data: &[u8],
        reader: Option<&Self>,
    ) -> Result<T> {
        let writer = self.expect_avro()?;
        if self.0.shadowed_type.is_some() {
            self.check_unread(writer.count_unread(data)?)?;
        }

        match reader {
            None => writer.read(data),
            Some(reader) => writer.read_as(reader.expect_avro()?, data),
        }
    }

    /// Fails if bytes after the end of the data suggest that it has another version of a type.
    ///
    /// Such bytes are usually ignored, as in Java. But if the references lead to two versions of
    /// one type, Python writes with the last, and we read with the first. A field that only the
    /// last one has then shifts the others, and the unread bytes are the only sign of that.
    pub(crate) fn check_unread(&self, unread: usize) -> Result<()> {
        match &self.0.shadowed_type {
            Some(name) if unread > 0 => Err(Error::invalid_record(format_args!(
                "{unread} bytes are left after the data, and the references lead to two versions \
                 of `{name}`, so the writer has probably used the other one: make them all refer \
                 to the same version"
            ))),
            _ => Ok(()),
        }
    }

    #[cfg(feature = "avro")]
    #[inline]
    pub(crate) fn expect_avro(&self) -> Result<&AvroSchema> {
        self.avro()
            .ok_or_else(|| Error::config(format_args!("the schema is {}, not AVRO", self.format())))
    }

    /// Compiles a JSON Schema, which a reader does not need.
    pub(crate) fn prepare_validation(&self) -> Result<()> {
        if self.format() == Format::Json {
            on_parser_thread(Format::Json, || self.codec().check())
        } else {
            Ok(())
        }
    }

    /// The bytes of all texts.
    pub(crate) fn size(&self) -> usize {
        size_of_texts(self.text(), self.references())
    }

    pub(crate) fn codec(&self) -> &dyn Codec {
        &*self.0.codec
    }

    fn downcast<T: Codec>(&self) -> Option<&T> {
        (self.codec() as &dyn Any).downcast_ref()
    }

    #[cfg(feature = "avro")]
    pub(crate) fn avro(&self) -> Option<&AvroSchema> {
        self.downcast()
    }

    #[cfg(feature = "protobuf")]
    pub(crate) fn protobuf(&self) -> Option<&ProtobufSchema> {
        self.downcast()
    }

    #[cfg(feature = "json")]
    pub(crate) fn json(&self) -> Option<&JsonSchema> {
        self.downcast()
    }
}

impl fmt::Debug for ParsedSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ParsedSchema").field("format", &self.0.format).finish_non_exhaustive()
    }
}

fn size_of_texts(text: &str, references: &[(String, String)]) -> usize {
    text.len() + references.iter().map(|(name, text)| name.len() + text.len()).sum::<usize>()
}

pub(crate) fn check_size(text: &str, references: &[(String, String)]) -> Result<()> {
    if references.len() > REFERENCES_MAX {
        return Err(too_many_references());
    }
    if size_of_texts(text, references) > SCHEMA_BYTES_MAX {
        let text = format!("the schema with its references has more than {SCHEMA_BYTES_MAX} bytes");
        return Err(Error::invalid_schema(text));
    }
    Ok(())
}

pub(crate) fn too_many_references() -> Error {
    Error::invalid_schema(format_args!("the schema has more than {REFERENCES_MAX} references"))
}

/// Runs a parser on its own thread, because the caller's stack can be small. The thread also turns
/// a panic in a library into an error.
pub(crate) fn on_parser_thread<T: Send>(
    format: Format,
    parse: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let result = std::thread::scope(|scope| {
        let builder =
            std::thread::Builder::new().name("milena-schema".into()).stack_size(PARSER_STACK_BYTES);
        let thread = builder.spawn_scoped(scope, parse).map_err(|error| {
            Error::new(ErrorKind::Unavailable, format_args!("cannot start a thread: {error}"))
        })?;
        thread.join().unwrap_or_else(|_| Err(Error::invalid_schema("its parser has failed")))
    });

    result.map_err(|error| match error.kind() {
        ErrorKind::InvalidSchema => error.context(format_args!("invalid {format} schema")),
        _ => error,
    })
}

fn read(path: &Path) -> Result<String> {
    let mut text = String::new();
    File::open(path)
        .and_then(|file| file.take(SCHEMA_BYTES_MAX as u64 + 1).read_to_string(&mut text))
        .map_err(|error| Error::config(format_args!("cannot read the file: {error}")))?;
    check_size(&text, &[])?;
    Ok(text)
}

/// Returns the direct and indirect imports, each after its own. `parse` reports a cycle.
#[cfg(feature = "protobuf")]
fn read_imports(path: &Path, includes: &[PathBuf], text: &str) -> Result<Vec<(String, String)>> {
    fn add(
        folders: &[&Path],
        text: &str,
        seen: &mut Vec<String>,
        all: &mut Vec<(String, String)>,
    ) -> Result<()> {
        for name in on_parser_thread(Format::Protobuf, || crate::protobuf::imports(text))? {
            if seen.contains(&name) {
                continue;
            }

            seen.push(name.clone());
            if seen.len() > REFERENCES_MAX {
                return Err(too_many_references());
            }

            let in_import = |error: Error| error.context(format_args!("import `{name}`"));
            let stays_in_folder = Path::new(&name)
                .components()
                .all(|part| matches!(part, std::path::Component::Normal(_)));
            if !stays_in_folder {
                return Err(in_import(Error::invalid_schema(
                    "the path must be relative, and must not lead to a parent folder",
                )));
            }

            let Some(file) =
                folders.iter().map(|folder| folder.join(&name)).find(|file| file.exists())
            else {
                let folders =
                    Vec::from_iter(folders.iter().map(|folder| format!("`{}`", folder.display())));
                return Err(in_import(Error::config(format_args!(
                    "not found in the include paths {}",
                    folders.join(", ")
                ))));
            };

            let text = read(&file).map_err(in_import)?;
            add(folders, &text, seen, all).map_err(in_import)?;
            all.push((name, text));
            check_size("", all)?;
        }
        Ok(())
    }

    let own_folder =
        path.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
    let mut folders = Vec::from_iter(includes.iter().map(PathBuf::as_path).chain([own_folder]));
    folders.dedup();

    let mut all = Vec::new();
    add(&folders, text, &mut Vec::new(), &mut all)?;
    Ok(all)
}
