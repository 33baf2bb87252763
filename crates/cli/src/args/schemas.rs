//! The arguments of `milena schemas`, and the options for schemas of other commands.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::{Args, Subcommand, ValueEnum};
use milena_schemas::{Format, ParsedSchema, Part, Version};

use super::admin::AdminArgs;

const FILE_DETAILS: &str = "Examples:
  milena schemas check quakes-value earthquake.avsc -F client.properties
  milena schemas register orders-value order.avsc -F client.properties --reference shop.Address=address:2

Exit codes: 0 compatible; 1 incompatible or invalid; 2 invalid command line; 3 `check` got no verdict from the registry.";

#[derive(Debug, Args)]
pub(crate) struct RegistryUrl {
    /// The URL of the schema registry, or '' for none. Its login and TLS settings come from -X or
    /// -F [default: schema.registry.url, or the registry of the embedded cluster]
    #[arg(help = "The URL of the schema registry", long_help)]
    #[arg(long, value_name = "URL", help_heading = "Schemas")]
    pub(crate) schema_registry: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct IncludePaths {
    /// Protobuf: a directory to search for imports, as with protoc. May be repeated. The directory
    /// of the schema file is searched last
    #[arg(help = "Protobuf: a directory to search for imports", long_help)]
    #[arg(short = 'I', long, value_name = "DIR", default_value = ".", help_heading = "Schemas")]
    proto_path: Vec<PathBuf>,
}

impl IncludePaths {
    /// Reads a schema with its imports.
    pub(crate) fn read(&self, file: &Path) -> milena_schemas::Result<ParsedSchema> {
        ParsedSchema::from_file_with_includes(file, &self.proto_path)
    }
}

/// The options that `consume` and `produce` share.
#[derive(Debug, Args)]
pub(crate) struct RecordSchemas {
    #[command(flatten)]
    pub(crate) url: RegistryUrl,
    /// The schema of the values: an .avsc, .proto or .json file. It needs no registry
    #[arg(help = "An .avsc, .proto or .json file for the values", long_help)]
    #[arg(long, visible_alias = "schema", value_name = "FILE", help_heading = "Schemas")]
    value_schema: Option<PathBuf>,
    /// The schema of the keys
    #[arg(long, value_name = "FILE", help_heading = "Schemas")]
    key_schema: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) includes: IncludePaths,
    /// Protobuf: the message type of the values [default: the type that each record specifies, or
    /// the first in the file]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, visible_alias = "message", value_name = "NAME", help_heading = "Schemas")]
    value_message: Option<String>,
    /// Protobuf: the message type of the keys
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "NAME", help_heading = "Schemas")]
    key_message: Option<String>,
    /// Use no schema: keep the bytes of keys and values as they are. --raw=key and --raw=value do
    /// that for one of them
    #[arg(help = "Use no schema, and keep the bytes as they are", long_help)]
    #[arg(
        long,
        value_name = "PART",
        num_args = 0..=1,
        default_missing_value = "both",
        require_equals = true
    )]
    #[arg(hide_possible_values = true, help_heading = "Schemas")]
    raw: Option<RawParts>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum RawParts {
    Key,
    Value,
    Both,
}

impl RecordSchemas {
    pub(crate) fn is_raw(&self, part: Part) -> bool {
        match self.raw {
            None => false,
            Some(RawParts::Key) => matches!(part, Part::Key),
            Some(RawParts::Value) => matches!(part, Part::Value),
            Some(RawParts::Both) => true,
        }
    }

    pub(crate) fn is_all_raw(&self) -> bool {
        self.raw == Some(RawParts::Both)
    }

    pub(crate) fn file(&self, part: Part) -> Option<&PathBuf> {
        of_part(part, &self.key_schema, &self.value_schema).as_ref()
    }

    pub(crate) fn message(&self, part: Part) -> Option<&str> {
        of_part(part, &self.key_message, &self.value_message).as_deref()
    }
}

/// The options that only `produce` has.
#[derive(Debug, Args)]
pub(crate) struct RecordSubjects {
    /// The subject of the values [default: TOPIC-value]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, visible_alias = "subject", value_name = "SUBJECT", help_heading = "Schemas")]
    value_subject: Option<String>,
    /// The subject of the keys [default: TOPIC-key; if the registry lacks it, keys are text]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "SUBJECT", help_heading = "Schemas")]
    key_subject: Option<String>,
    /// The version of the values' subject [default: latest]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "N", conflicts_with = "value_schema", help_heading = "Schemas")]
    value_version: Option<Version>,
    /// The version of the keys' subject [default: latest]
    #[arg(hide_short_help = true, long_help)]
    #[arg(long, value_name = "N", conflicts_with = "key_schema", help_heading = "Schemas")]
    key_version: Option<Version>,
}

impl RecordSubjects {
    pub(crate) fn subject(&self, part: Part) -> Option<&str> {
        of_part(part, &self.key_subject, &self.value_subject).as_deref()
    }

    pub(crate) fn version(&self, part: Part) -> Option<Version> {
        of_part(part, self.key_version, self.value_version)
    }
}

/// Selects what belongs to the key or to the value.
pub(crate) fn of_part<T>(part: Part, key: T, value: T) -> T {
    match part {
        Part::Key => key,
        Part::Value => value,
    }
}

/// List, show, register, check and delete the schemas of a registry
#[derive(Debug, Subcommand)]
pub(crate) enum SchemasCommand {
    /// List the subjects with their latest version, or all versions of one subject
    List {
        /// The subject whose versions to list
        subject: Option<String>,
        #[command(flatten)]
        common: SchemasArgs,
    },
    /// Print a schema. Its version, id and references go to standard error, so the output can be
    /// passed to `register`
    Show {
        /// The subject, such as orders-value
        #[arg(required_unless_present = "id")]
        subject: Option<String>,
        /// The version [default: latest]
        #[arg(long, value_name = "N")]
        version: Option<Version>,
        /// The schema id, as stored in a record
        #[arg(long, value_name = "N", conflicts_with_all = ["subject", "version"])]
        id: Option<i32>,
        #[command(flatten)]
        common: SchemasArgs,
    },
    /// Add a schema to a subject as its next version. If the subject already contains the schema,
    /// no version is added
    #[command(after_help = FILE_DETAILS)]
    Register(SchemaFileArgs),
    /// Check whether a subject would accept a schema, and print the reasons if not. This changes
    /// nothing
    #[command(after_help = FILE_DETAILS)]
    Check(SchemaFileArgs),
    /// Delete a subject, or one version. Records with these schemas can still be read, unless you
    /// add --permanent
    Delete {
        /// The subject
        subject: String,
        /// Delete only this version
        #[arg(long, value_name = "N")]
        version: Option<Version>,
        /// Delete the schemas permanently, including their ids. This cannot be undone
        #[arg(help = "Delete the schemas permanently. This cannot be undone", long_help)]
        #[arg(long)]
        permanent: bool,
        #[command(flatten)]
        common: SchemasArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SchemasArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    #[command(flatten)]
    pub(crate) url: RegistryUrl,
}

#[derive(Debug, Args)]
pub(crate) struct SchemaFileArgs {
    /// The subject, such as orders-value
    pub(crate) subject: String,
    /// The schema: an .avsc, .proto or .json file
    pub(crate) file: PathBuf,
    /// avro, protobuf or json [default: from the file extension]
    #[arg(help = "avro, protobuf or json [default: by file extension]", long_help)]
    #[arg(long)]
    pub(crate) format: Option<Format>,
    /// A registered schema that this one uses.
    ///
    /// NAME is Avro's full name, Protobuf's import path, or the $ref. May be repeated. Without this
    /// option, `register` takes the imports of a .proto file from the folders of -I, and registers
    /// them under their paths
    #[arg(short, long = "reference", value_name = "NAME=SUBJECT[:VERSION]")]
    pub(crate) references: Vec<ReferenceArg>,
    #[command(flatten)]
    pub(crate) includes: IncludePaths,
    #[command(flatten)]
    pub(crate) common: SchemasArgs,
}

#[derive(Clone, Debug)]
pub(crate) struct ReferenceArg {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: Version,
}

impl SchemasCommand {
    pub(crate) fn common(&self) -> &SchemasArgs {
        match self {
            Self::List { common, .. } | Self::Show { common, .. } | Self::Delete { common, .. } => {
                common
            }
            Self::Register(args) | Self::Check(args) => &args.common,
        }
    }
}

impl FromStr for ReferenceArg {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts =
            text.split_once('=').filter(|(name, subject)| !name.is_empty() && !subject.is_empty());
        let (name, target) = parts.ok_or("expected NAME=SUBJECT, or NAME=SUBJECT:VERSION")?;

        // A subject can contain a colon, so split at the last one, and only before a number.
        let versioned =
            target.rsplit_once(':').and_then(|(subject, end)| Some((subject, end.parse().ok()?)));
        let (subject, version) = versioned.unwrap_or((target, Version::Latest));
        Ok(Self { name: name.to_owned(), subject: subject.to_owned(), version })
    }
}
