//! The Maven repository for the JVM: `milena-kafka-spring` depends on `milena-kafka`, which depends
//! on the command of each platform.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use md5::Md5;
use serde_json::Value;
use sha1::Sha1;
use sha2::{Digest as _, Sha256};

use super::archive::{Files, below, read_folder};
use super::platform::PLATFORM_NAMES;
use super::{Builder, SUMMARY, VERSION, read, run_tool, write};

const CORE: &str = "milena-kafka";
const SPRING: &str = "milena-kafka-spring";

struct Artifact<'a> {
    id: &'a str,
    description: &'a str,
    dependencies: Vec<String>,
    licenses: &'a Files,
    classes: Files,
    sources: Files,
    javadoc: Files,
}

/// Returns the group id of all artifacts, which the workspace's `Cargo.toml` sets.
pub(super) fn read_group(root: &Path) -> Result<String> {
    let manifest: Value = toml::from_slice(&read(&root.join("Cargo.toml"))?)?;
    let group = manifest["workspace"]["metadata"]["packages"]["maven-group"]
        .as_str()
        .context("Cargo.toml has no maven-group under [workspace.metadata.packages]")?;
    Ok(group.to_owned())
}

pub(super) fn build(builder: &Builder) -> Result<String> {
    write_command(builder)?;
    write_libraries(builder)?;

    let group = &builder.maven_group;
    let folder = builder.out.join("maven").to_string_lossy().replace('\\', "/").replace(' ', "%20");
    let folder = folder.trim_start_matches('/');
    Ok(format!(
        r#"In pom.xml:

    <repositories>
      <repository><id>milena</id><url>file:///{folder}</url></repository>
    </repositories>
    <dependencies>
      <dependency>
        <groupId>{group}</groupId><artifactId>{CORE}</artifactId><version>{VERSION}</version><scope>test</scope>
      </dependency>
    </dependencies>

Or in build.gradle or build.gradle.kts:

    repositories {{ maven {{ url = uri("file:///{folder}") }} }}
    dependencies {{ testImplementation("{group}:{CORE}:{VERSION}") }}

With Spring, use {SPRING} instead of {CORE}."#
    ))
}

fn write_command(builder: &Builder) -> Result<()> {
    let platform = builder.platform.name();
    let files = Files::from([
        (builder.platform.command().into(), builder.binary.clone()),
        ("sha256".into(), hex(&Sha256::digest(&builder.binary)).into()),
    ]);
    let artifact = Artifact {
        id: &format!("{CORE}-{platform}"),
        description: &format!("The command of {CORE} for {platform}"),
        dependencies: Vec::new(),
        licenses: &builder.command_licenses,
        classes: below(&format!("{CORE}/{platform}"), files),
        sources: Files::new(),
        javadoc: Files::new(),
    };
    artifact.write(builder)
}

/// Compiles both libraries in one run of Maven, and divides the files between them.
fn write_libraries(builder: &Builder) -> Result<()> {
    let project = builder.sources.join("jvm");
    let work = tempfile::tempdir()?;
    let work_option = format!("-Dwork={}", work.path().display());
    let maven = |goal| run_tool("mvn", &["--quiet", "--batch-mode", &work_option, goal], &project);
    maven("compile")?;
    let mut javadoc = Files::new();
    if !builder.is_debug {
        maven("javadoc:javadoc")?;
        javadoc = read_folder(&work.path().join("reports/apidocs"))?;
    }
    let (spring_sources, sources) = split_off_spring(&project.join("src/main/java"))?;
    let (spring_classes, mut classes) = split_off_spring(&work.path().join("classes"))?;
    classes.insert("milena/kafka/version.txt".into(), VERSION.into());
    let commands = PLATFORM_NAMES.map(|platform| format!("{CORE}-{platform}"));
    let core = Artifact {
        id: CORE,
        description: SUMMARY,
        dependencies: commands
            .into_iter()
            .filter(|id| folder_of(builder, id).join(VERSION).exists())
            .collect(),
        licenses: &builder.licenses,
        classes,
        sources,
        javadoc: javadoc.clone(),
    };
    core.write(builder)?;

    // The classes with Spring's names are kept where no class loader looks for them.
    // `BrokerReplacement` loads them.
    let hide = |path: String| match path.strip_prefix("org/springframework/kafka/test/") {
        Some(file) => format!("milena/kafka/spring/{file}.bin"),
        None => path,
    };
    let spring = Artifact {
        id: SPRING,
        description: "Runs Spring's @EmbeddedKafka on Milena, and connects Spring Boot tests to a \
            cluster",
        dependencies: vec![CORE.to_owned()],
        licenses: &builder.licenses,
        classes: spring_classes.into_iter().map(|(path, content)| (hide(path), content)).collect(),
        sources: spring_sources,
        javadoc,
    };
    spring.write(builder)
}

/// Returns the files for Spring, and those of the core, which is the package `milena.kafka` alone.
fn split_off_spring(folder: &Path) -> Result<(Files, Files)> {
    let is_core = |path: &str| Path::new(path).parent() == Some(Path::new("milena/kafka"));
    Ok(read_folder(folder)?.into_iter().partition(|(path, _)| !is_core(path)))
}

impl Artifact<'_> {
    fn write(self, builder: &Builder) -> Result<()> {
        let id = self.id;
        let group = &builder.maven_group;
        let metadata = format!(
            "<metadata>
  <groupId>{group}</groupId>
  <artifactId>{id}</artifactId>
  <versioning><release>{VERSION}</release><versions><version>{VERSION}</version></versions></versioning>
</metadata>
"
        );
        let mut files = Files::from([
            ("maven-metadata.xml".into(), metadata.into()),
            (format!("{VERSION}/{id}-{VERSION}.pom"), self.pom(group).into()),
        ]);
        let module = id.replace('-', ".");
        let manifest = format!(
            "Manifest-Version: 1.0\nImplementation-Version: {VERSION}\nAutomatic-Module-Name: \
             {module}\n"
        );
        // Maven Central demands all three jars, even from an artifact without code.
        for (suffix, content) in
            [("", self.classes), ("-sources", self.sources), ("-javadoc", self.javadoc)]
        {
            // `JarInputStream` finds the manifest only if it comes first.
            let mut entries =
                vec![("META-INF/MANIFEST.MF".to_owned(), manifest.clone().into_bytes())];
            entries.extend(below("META-INF", self.licenses.clone()));
            entries.extend(content);
            files.insert(format!("{VERSION}/{id}-{VERSION}{suffix}.jar"), builder.zip(entries)?);
        }
        let folder = folder_of(builder, id);
        for (name, content) in files {
            write(&folder.join(format!("{name}.sha1")), hex(&Sha1::digest(&content)).as_bytes())?;
            write(&folder.join(format!("{name}.md5")), hex(&Md5::digest(&content)).as_bytes())?;
            write(&folder.join(name), &content)?;
        }
        Ok(())
    }

    /// JUnit, Spring and Kafka's client are no dependencies: the user's project chooses their
    /// versions.
    fn pom(&self, group: &str) -> String {
        let Self { id, description, .. } = self;
        let coordinates = |id: &str| {
            format!(
                "<groupId>{group}</groupId><artifactId>{id}</artifactId><version>{VERSION}</version>"
            )
        };
        let own_coordinates = coordinates(id);
        let dependencies: String = self
            .dependencies
            .iter()
            .map(|id| format!("\n    <dependency>{}</dependency>", coordinates(id)))
            .collect();

        // Maven Central demands both elements.
        let links = match crate::source::address() {
            Some(address) => format!(
                "
  <url>{address}</url>
  <scm>
    <url>{address}</url>
    <connection>scm:git:{address}.git</connection>
    <developerConnection>scm:git:{address}.git</developerConnection>
  </scm>"
            ),
            None => String::new(),
        };

        format!(
            r#"<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  {own_coordinates}
  <name>{id}</name>
  <description>{description}</description>{links}
  <licenses>
    <license><name>MIT</name><url>https://opensource.org/license/mit</url></license>
    <license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0</url></license>
  </licenses>
  <developers><developer><name>The Milena contributors</name></developer></developers>
  <dependencies>{dependencies}
  </dependencies>
</project>
"#
        )
    }
}

fn folder_of(builder: &Builder, id: &str) -> PathBuf {
    builder.out.join("maven").join(builder.maven_group.replace('.', "/")).join(id)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
