//! `milena schemas`: lists, shows, registers, checks and deletes the schemas of a registry.

use std::fs::File;
use std::io::Read as _;

use anyhow::{Context as _, bail, ensure};
use milena_schemas::{
    ErrorKind, Format, ParsedSchema, Reference, Schema, SchemaRegistry, SchemaVersion, Version,
};
use serde_json::{Value, json};

use crate::args::Global;
use crate::args::schemas::{ReferenceArg, SchemaFileArgs, SchemasCommand};
use crate::output::{print, print_lines, print_rows, printable};
use crate::registry::{AUTO_REGISTER, RegistrySettings, has_subject};
use crate::signals::Stop;
use crate::{Outcome, in_one_line, say, usage_error};

/// The number of requests that `list` has in flight.
const CONCURRENT_REQUESTS: usize = 8;
/// The size limit for a schema file, which is higher than that of any registry. It keeps a wrong
/// file, such as a device, from filling the memory.
const FILE_BYTES_MAX: u64 = 16 << 20;

pub(crate) async fn run(global: &Global, command: &SchemasCommand) -> anyhow::Result<Outcome> {
    let common = command.common();
    let registry = RegistrySettings::new(global, &common.admin.properties, &common.url)
        .or_embedded(global)
        .await?;
    // `milena schemas register` must register the imports, even if the file of -F turns
    // auto-registration off for producers.
    let registry = registry.with(AUTO_REGISTER, "true").client()?;
    let registry = registry.ok_or_else(|| {
        usage_error(
            "no registry is configured: add --schema-registry URL, or -F with a file that has \
             schema.registry.url",
        )
    })?;

    if matches!(command, SchemasCommand::Register(_) | SchemasCommand::Delete { .. }) {
        say(&format!("using the schema registry at {}", registry.url()));
    }

    let stop = Stop::listen()?;
    tokio::select! {
        outcome = run_command(&registry, command, common.admin.json) => outcome,
        () = stop.first_signal() => Ok(Outcome::Interrupted),
    }
}

async fn run_command(
    registry: &SchemaRegistry,
    command: &SchemasCommand,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    match command {
        SchemasCommand::List { subject, .. } => list(registry, subject.as_deref(), is_json).await,
        SchemasCommand::Show { id: Some(id), .. } => show(
            json!({ "id": id }),
            &format!("id {id}"),
            &registry.schema_by_id(*id).await?,
            is_json,
        ),
        SchemasCommand::Show { subject, version, .. } => {
            let found = registry
                .version(subject.as_deref().unwrap_or_default(), version.unwrap_or_default())
                .await?;
            show(row(&found), &title(&found), &found.schema, is_json)
        }
        SchemasCommand::Register(args) => register(registry, args, is_json).await,
        SchemasCommand::Check(args) => check(registry, args, is_json).await.or_else(|error| {
            if !error.downcast_ref().is_some_and(milena_schemas::Error::is_unavailable) {
                return Err(error);
            }
            say(&in_one_line(&error));
            Ok(Outcome::NotTested)
        }),
        SchemasCommand::Delete { subject, version, permanent, .. } => {
            let versions = registry.delete(subject, *version, *permanent).await?;
            if is_json {
                return print_lines([
                    json!({"subject": subject, "versions": versions, "permanent": permanent}),
                ]);
            }

            let noun = if versions.len() == 1 { "version" } else { "versions" };
            let numbers = versions.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
            print(&format!(
                "deleted {noun} {numbers} of {subject}{}\n",
                if *permanent { " permanently" } else { "" }
            ))
        }
    }
}

async fn list(
    registry: &SchemaRegistry,
    subject: Option<&str>,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    let wanted: Vec<(String, Version)> = if let Some(subject) = subject {
        let versions = registry.versions(subject).await?;
        versions.into_iter().map(|number| (subject.to_owned(), Version::Number(number))).collect()
    } else {
        let mut subjects = registry.subjects().await?;
        subjects.sort();
        subjects.into_iter().map(|subject| (subject, Version::Latest)).collect()
    };

    if wanted.is_empty() && !is_json {
        say("there are no subjects; add one with `milena schemas register SUBJECT FILE`");
        return Ok(Outcome::Done);
    }

    let mut rows = Vec::new();
    let mut outcome = Outcome::Done;
    for chunk in wanted.chunks(CONCURRENT_REQUESTS) {
        let requests = chunk.iter().cloned().map(|(subject, version)| {
            let registry = registry.clone();
            tokio::spawn(async move { registry.version(&subject, version).await })
        });

        // Collect first, so that all requests of the chunk start before we wait for one.
        for request in requests.collect::<Vec<_>>() {
            match request.await? {
                Ok(found) => rows.push(row(&found)),
                Err(error) if error.kind() == ErrorKind::Unavailable => return Err(error.into()),
                // For example, the login may not read this subject.
                Err(error) => {
                    say(&error.to_string());
                    outcome = Outcome::Failed;
                }
            }
        }
    }

    print_rows(is_json, ["subject", "version", "id", "format"], rows)?;
    Ok(outcome)
}

fn row(SchemaVersion { subject, version, id, schema }: &SchemaVersion) -> Value {
    json!({
        "subject": subject,
        "version": version,
        "id": id,
        "format": schema.format,
        "references": schema.references,
    })
}

fn title(SchemaVersion { subject, version, id, .. }: &SchemaVersion) -> String {
    format!("{subject} version {version}, id {id}")
}

fn show(mut object: Value, title: &str, schema: &Schema, is_json: bool) -> anyhow::Result<Outcome> {
    if is_json {
        object["format"] = json!(schema.format);
        object["references"] = json!(schema.references);
        object["schema"] = json!(schema.text);
        return print_lines([object]);
    }

    let mut about = format!("{title}, {}", schema.format);
    for Reference { name, subject, version } in &schema.references {
        about.push_str(&format!(", --reference {name}={subject}:{version}"));
    }
    say(&about);

    let newline = if schema.text.ends_with('\n') { "" } else { "\n" };
    print(&format!("{}{newline}", schema.text))
}

async fn register(
    registry: &SchemaRegistry,
    args: &SchemaFileArgs,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    let schema = match with_local_imports(args)? {
        Some(parsed) => registry.register_imports(&parsed).await?,
        None => read(registry, args).await?,
    };

    registry.register(&args.subject, &schema).await?;
    let found = registry.look_up(&args.subject, &schema).await?;
    if is_json {
        print_lines([row(&found)])
    } else {
        print(&format!("registered {}\n", title(&found)))
    }
}

async fn check(
    registry: &SchemaRegistry,
    args: &SchemaFileArgs,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    let subject = &args.subject;
    if let Some((name, _)) =
        with_local_imports(args)?.as_ref().and_then(|parsed| parsed.references().last())
    {
        bail!(
            "the registry can check only registered imports: add --reference {name}={name}, and \
             likewise for each other import"
        );
    }

    let schema = read(registry, args).await?;
    // Parse the schema here, because some registries do not parse the schema for a subject without
    // versions.
    registry
        .parse(&schema)
        .await
        .and_then(|parsed| parsed.check_names())
        .with_context(|| args.file.display().to_string())?;

    let is_new = !has_subject(registry, subject).await?;
    let reasons = match registry.check(subject, &schema).await {
        Err(error) if is_new && error.kind() == ErrorKind::NotFound => Vec::new(),
        reasons => reasons?,
    };

    if is_json {
        print_lines([
            json!({"subject": subject, "compatible": reasons.is_empty(), "reasons": reasons}),
        ])?;
    } else if is_new && reasons.is_empty() {
        print(&format!("compatible: {subject} has no versions yet\n"))?;
    } else {
        let level = registry.compatibility_level(subject).await.map(|level| format!(" ({level})"));
        let verdict = if reasons.is_empty() { "compatible" } else { "incompatible" };
        let lines: Vec<_> = reasons.iter().map(|reason| format!("  {reason}\n")).collect();
        print(&printable(&format!(
            "{verdict} with {subject}{}\n{}",
            level.unwrap_or_default(),
            lines.concat()
        )))?;
    }

    Ok(if reasons.is_empty() { Outcome::Done } else { Outcome::Failed })
}

/// Reads a `.proto` file with its imports. `None` for other files, and if the command line names
/// the references.
fn with_local_imports(args: &SchemaFileArgs) -> anyhow::Result<Option<ParsedSchema>> {
    let applies = args.references.is_empty()
        && args.format.is_none_or(|format| format == Format::Protobuf)
        && Format::of_path(&args.file) == Some(Format::Protobuf);
    if !applies {
        return Ok(None);
    }
    Ok(Some(args.includes.read(&args.file)?))
}

/// Reads the file, and finds the versions of its references.
async fn read(registry: &SchemaRegistry, args: &SchemaFileArgs) -> anyhow::Result<Schema> {
    let name = args.file.display();
    let format = args.format.or_else(|| Format::of_path(&args.file));
    let format = format.ok_or_else(|| {
        usage_error(format!("{name} does not end in .avsc, .proto or .json: add --format"))
    })?;

    let mut text = String::new();
    File::open(&args.file)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text))
        .with_context(|| format!("cannot read {name}"))?;
    ensure!(text.len() as u64 <= FILE_BYTES_MAX, "{name} is too large for a schema");

    let mut schema = Schema::new(format, text);
    for ReferenceArg { name, subject, version } in &args.references {
        let found = registry
            .version(subject, *version)
            .await
            .with_context(|| format!("--reference {name}"))?;
        schema = schema.reference(name, subject, found.version);
    }
    Ok(schema)
}
