//! Generates the messages of the protocol crate from the schemas in Kafka's jars.
//!
//! It takes only facts from them: names, types, versions, tags, nullability and defaults. To add an
//! API, add its name to [`APIS`].

mod emit;
mod jar;
mod layouts;
mod model;
mod schema;
mod table;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail, ensure};

use jar::Jar;
use model::Message;
use schema::{Field, Schema};

/// The version of Kafka that the schemas come from.
const KAFKA: &str = "4.4.0";
/// The last minor version with ZooKeeper, and so with the requests of a ZooKeeper-based controller.
const KAFKA_WITH_ZOOKEEPER: &str = "3.9.1";

/// The APIs whose request and response are generated.
const APIS: &[&str] = &[
    "AddOffsetsToTxn",
    "AddPartitionsToTxn",
    "AddRaftVoter",
    "AlterClientQuotas",
    "AlterConfigs",
    "AlterPartition",
    "AlterPartitionReassignments",
    "AlterReplicaLogDirs",
    "AlterShareGroupOffsets",
    "AlterUserScramCredentials",
    "ApiVersions",
    "ConsumerGroupDescribe",
    "ConsumerGroupHeartbeat",
    "CreateAcls",
    "CreateDelegationToken",
    "CreatePartitions",
    "CreateTopics",
    "DeleteAcls",
    "DeleteGroups",
    "DeleteRecords",
    "DeleteShareGroupOffsets",
    "DeleteShareGroupState",
    "DeleteTopics",
    "DescribeAcls",
    "DescribeClientQuotas",
    "DescribeCluster",
    "DescribeConfigs",
    "DescribeDelegationToken",
    "DescribeGroups",
    "DescribeLogDirs",
    "DescribeProducers",
    "DescribeQuorum",
    "DescribeShareGroupOffsets",
    "DescribeTopicPartitions",
    "DescribeTransactions",
    "DescribeUserScramCredentials",
    "ElectLeaders",
    "EndTxn",
    "ExpireDelegationToken",
    "Fetch",
    "FindCoordinator",
    "GetTelemetrySubscriptions",
    "Heartbeat",
    "IncrementalAlterConfigs",
    "InitProducerId",
    "InitializeShareGroupState",
    "JoinGroup",
    "LeaveGroup",
    "ListConfigResources",
    "ListGroups",
    "ListOffsets",
    "ListPartitionReassignments",
    "ListTransactions",
    "Metadata",
    "OffsetCommit",
    "OffsetDelete",
    "OffsetFetch",
    "OffsetForLeaderEpoch",
    "Produce",
    "PushTelemetry",
    "ReadShareGroupState",
    "ReadShareGroupStateSummary",
    "RemoveRaftVoter",
    "RenewDelegationToken",
    "SaslAuthenticate",
    "SaslHandshake",
    "ShareAcknowledge",
    "ShareFetch",
    "ShareGroupDescribe",
    "ShareGroupHeartbeat",
    "StreamsGroupDescribe",
    "SyncGroup",
    "TxnOffsetCommit",
    "UnregisterBroker",
    "UnregisterController",
    "UpdateFeatures",
    "WriteShareGroupState",
    "WriteTxnMarkers",
];
/// APIs whose schemas are empty in [`KAFKA`]. They come from [`KAFKA_WITH_ZOOKEEPER`].
const APIS_WITH_ZOOKEEPER: &[&str] =
    &["ControlledShutdown", "LeaderAndIsr", "StopReplica", "UpdateMetadata"];
/// The requests of a controller to brokers. They get an additional tagged field with a sequence
/// number, which other implementations ignore (KIP-482). A request that is repeated on a new
/// connection can arrive before the original one, and Kafka's schemas have no field for their
/// order.
const CONTROL_REQUESTS: &[&str] =
    &["LeaderAndIsrRequest", "StopReplicaRequest", "UpdateMetadataRequest"];
/// The tag of the additional field. Kafka's tags start at 0, and Kafka will not add tags to these
/// requests.
const CONTROL_SEQUENCE_TAG: u32 = 1000;
/// Schemas that do not belong to an API.
const DATA: &[&str] = &[
    "ConsumerProtocolAssignment",
    "ConsumerProtocolSubscription",
    "RequestHeader",
    "ResponseHeader",
];

/// The records of internal topics whose key and value are generated, by the jar that has their
/// schemas.
const COORDINATOR_RECORDS: &[(&str, &[&str])] = &[
    ("kafka-group-coordinator", GROUP_RECORDS),
    ("kafka-share-coordinator", &["ShareSnapshot", "ShareUpdate"]),
    ("kafka-transaction-coordinator", &["TransactionLog"]),
];
/// The records of `__consumer_offsets`.
const GROUP_RECORDS: &[&str] = &[
    "ConsumerGroupCurrentMemberAssignment",
    "ConsumerGroupMemberMetadata",
    "ConsumerGroupMetadata",
    "ConsumerGroupPartitionMetadata",
    "ConsumerGroupRegularExpression",
    "ConsumerGroupTargetAssignmentMember",
    "ConsumerGroupTargetAssignmentMetadata",
    "GroupMetadata",
    "OffsetCommit",
    "ShareGroupCurrentMemberAssignment",
    "ShareGroupMemberMetadata",
    "ShareGroupMetadata",
    "ShareGroupStatePartitionMetadata",
    "ShareGroupTargetAssignmentMember",
    "ShareGroupTargetAssignmentMetadata",
];

const GENERATED: &str = "crates/protocol/src/messages/generated";
const GENERATED_TESTS: &str = "crates/protocol/tests/it/messages/generated";

/// Options of `cargo xtask codegen`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Do not write any files. Fail if the committed code differs from the generated code.
    #[arg(long)]
    check: bool,
}

/// Generates the code, or compares it with the committed code.
pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let root =
        Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("xtask is not in a repository")?;
    let work = root.join("target/codegen");
    let new = Jar::fetch("kafka-clients", KAFKA, &work)?;
    let old = Jar::fetch("kafka-clients", KAFKA_WITH_ZOOKEEPER, &work)?;

    let mut messages = Vec::new();
    for (jar, apis) in [(&new, APIS), (&old, APIS_WITH_ZOOKEEPER)] {
        for api in apis {
            for part in ["Request", "Response"] {
                let mut schema = jar.schema(&format!("{api}{part}"))?;
                if CONTROL_REQUESTS.contains(&schema.name.as_str()) {
                    add_control_sequence(&mut schema);
                }
                messages.push(Message::new(&schema)?);
            }
        }
    }
    for name in DATA {
        messages.push(Message::new(&new.schema(name)?)?);
    }
    for (artifact, records) in COORDINATOR_RECORDS {
        let jar = Jar::fetch(artifact, KAFKA, &work)?;
        for record in *records {
            for part in ["Key", "Value"] {
                messages.push(Message::new(&jar.schema(&format!("{record}{part}"))?)?);
            }
        }
    }
    messages.sort_by(|a, b| a.name.cmp(&b.name));
    let apis = table::apis(&new, &old, APIS_WITH_ZOOKEEPER)?;

    let mut files = BTreeMap::new();
    for message in &messages {
        files.insert(format!("{GENERATED}/{}.rs", message.module), emit::message(message)?);
    }
    files.insert(format!("{GENERATED}/mod.rs"), table::module(&messages));
    files.insert(format!("{GENERATED}/responses.rs"), table::responses(&messages));
    files.insert("crates/protocol/src/api_key/generated.rs".to_owned(), table::api_key(&apis));
    files.insert(format!("{GENERATED_TESTS}/mod.rs"), emit::fill::module(&messages)?);
    let mut files = format(root, &work, &files)?;
    files.insert("interop/conversations/layouts.jsonl".to_owned(), layouts::table(&messages)?);
    if args.check { check(root, &files) } else { write(root, &files) }
}

fn add_control_sequence(schema: &mut Schema) {
    let flexible = schema.flexible_versions.clone();
    schema.fields.push(Field {
        name: "ControlSequence".to_owned(),
        r#type: "int64".to_owned(),
        versions: flexible.clone().unwrap_or_default(),
        nullable_versions: None,
        tagged_versions: flexible,
        tag: Some(CONTROL_SEQUENCE_TAG),
        flexible_versions: None,
        default: Some((-1).into()),
        ignorable: true,
        fields: Vec::new(),
    });
}

/// Formats all files with rustfmt, in a copy of their folders.
fn format(
    root: &Path,
    work: &Path,
    files: &BTreeMap<String, String>,
) -> anyhow::Result<BTreeMap<String, String>> {
    let copy = work.join("source");
    let mut paths = Vec::new();
    for (name, text) in files {
        let path = copy.join(name);
        std::fs::create_dir_all(path.parent().context("the file has no folder")?)?;
        std::fs::write(&path, text)?;
        paths.push(path);
    }

    // rustfmt leaves an expression as it is if one of its strings does not fit on a line, and the
    // names of some fields are that long. A first pass with wider lines gives those a layout too.
    for overrides in [&["--config", "max_width=110"][..], &[]] {
        let status = Command::new("rustfmt")
            .args(["--edition", "2024", "--config-path"])
            .arg(root.join("rustfmt.toml"))
            .args(overrides)
            .args(&paths)
            .status()
            .context("cannot run rustfmt")?;
        ensure!(status.success(), "rustfmt rejects the generated code in {}", copy.display());
    }

    files.keys().map(|name| Ok((name.clone(), std::fs::read_to_string(copy.join(name))?))).collect()
}

fn write(root: &Path, files: &BTreeMap<String, String>) -> anyhow::Result<()> {
    for stale in committed(root)?.iter().filter(|name| !files.contains_key(*name)) {
        std::fs::remove_file(root.join(stale))?;
    }
    for (name, text) in files {
        let path = root.join(name);
        std::fs::create_dir_all(path.parent().context("the file has no folder")?)?;
        // Do not write unchanged files, so that they are not compiled again.
        if std::fs::read_to_string(&path).ok().as_ref() != Some(text) {
            std::fs::write(&path, text)
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
    }
    Ok(())
}

fn check(root: &Path, files: &BTreeMap<String, String>) -> anyhow::Result<()> {
    let mut differing: Vec<_> =
        committed(root)?.into_iter().filter(|name| !files.contains_key(name)).collect();
    for (name, text) in files {
        if std::fs::read_to_string(root.join(name)).ok().as_ref() != Some(text) {
            differing.push(name.clone());
        }
    }
    if differing.is_empty() {
        return Ok(());
    }
    bail!(
        "generated files are out of date: {}. Run `cargo xtask codegen` and commit them",
        differing.join(", ")
    );
}

/// The existing generated files.
fn committed(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for folder in [GENERATED, GENERATED_TESTS] {
        let path: PathBuf = root.join(folder);
        if !path.exists() {
            continue;
        }
        for entry in std::fs::read_dir(&path)? {
            names.push(format!("{folder}/{}", entry?.file_name().to_string_lossy()));
        }
    }
    Ok(names)
}
