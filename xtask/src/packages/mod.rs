//! `cargo xtask packages`: wraps the command `milena` in packages for Python, the JVM and Node.
//!
//! A user runs it without arguments, and needs only cargo and the tools of their own language.
//! `release/run` passes a command that it has built for another platform, so nothing here runs the
//! command.
//!
//! The JVM and Node get one package with the code, and one with the command for each platform. The
//! former depends on exactly those platforms whose packages are in the output folder. So the folder
//! is always complete in itself, and installing from it never makes a registry resolve one of our
//! names. A release collects all platforms in one folder, and then builds once more.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the command prints its results")]

mod archive;
mod maven;
mod npm;
mod platform;
mod wheel;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;
use serde_json::Value;

use self::archive::Files;
use self::platform::Platform;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const LICENSE: &str = env!("CARGO_PKG_LICENSE");
const SUMMARY: &str = "A Kafka cluster for each test, with faults, and without Docker";

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Build only these packages [default: all whose tools are installed]
    kinds: Vec<Kind>,
    /// Build the command without optimisation, and leave out compression and Javadoc. That is
    /// quicker, but the brokers are slower
    #[arg(long)]
    debug: bool,
    /// Wrap this command instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// The Rust target of that command [default: this machine]
    #[arg(long, requires = "binary")]
    target: Option<String>,
    /// The licences of the libraries in the command, for packages that you pass on to others
    #[arg(long, value_name = "FILE")]
    third_party_licenses: Option<PathBuf>,
    /// The folder for the packages [default: target/packages]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Kind {
    /// For Python
    Wheel,
    /// For the JVM. Needs a JDK 17 and Maven
    Jar,
    /// For Node. Needs npm
    Npm,
    /// The command alone, for Go and other languages
    Command,
}

impl Kind {
    fn language(self) -> &'static str {
        match self {
            Self::Wheel => "Python",
            Self::Jar => "Java and the JVM",
            Self::Npm => "Node",
            Self::Command => "Go and other languages",
        }
    }

    fn check_tools(self) -> Result<()> {
        match self {
            Self::Jar => find_tool("mvn").map(drop),
            Self::Npm => find_tool("npm").map(drop),
            Self::Wheel | Self::Command => Ok(()),
        }
    }
}

/// What all packages are made from.
struct Builder {
    /// The folder `packages` of the repository.
    sources: PathBuf,
    out: PathBuf,
    platform: Platform,
    binary: Vec<u8>,
    licenses: Files,
    /// The licences of a package that contains the command.
    command_licenses: Files,
    maven_group: String,
    is_debug: bool,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    // A missing tool should not be discovered after a build of many minutes.
    args.kinds.iter().try_for_each(|kind| kind.check_tools())?;
    let builder = Builder::new(args)?;
    let kinds = if args.kinds.is_empty() { Kind::value_variants() } else { &args.kinds };
    let mut instructions = String::new();
    let mut has_failed = false;
    for &kind in kinds {
        // An outdated JDK must not keep a Python user from the wheel, so the other packages are
        // still built.
        let text = match kind.check_tools().map(|()| builder.build(kind)) {
            Ok(Ok(how_to_install)) => how_to_install,
            Ok(Err(error)) => {
                has_failed = true;
                format!("Failed: {error:#}")
            }
            Err(missing) => format!("Skipped, because {missing}."),
        };
        instructions += &format!("\n## {}\n\n{text}\n", kind.language());
    }
    println!(
        "\nThe packages are in {}. To use them in your project:\n{instructions}",
        builder.out.display()
    );
    ensure!(!has_failed, "not all packages could be built");
    Ok(())
}

impl Builder {
    fn new(args: &Args) -> Result<Self> {
        let root = crate::source::root();
        let platform = Platform::of(args.target.as_deref())?;
        let path = args.binary.clone().map_or_else(|| build_command(&root, args.debug), Ok)?;
        let binary = read(&path)?;
        ensure!(
            platform.can_run(&binary),
            "{} is not a program for {}",
            path.display(),
            platform.name()
        );
        let mut licenses = Files::new();
        for name in ["LICENSE-APACHE", "LICENSE-MIT"] {
            licenses.insert(name.to_owned(), read(&root.join(name))?);
        }
        let mut command_licenses = licenses.clone();
        if let Some(path) = &args.third_party_licenses {
            command_licenses.insert("LICENSE-THIRD-PARTY".to_owned(), read(path)?);
        }
        let target_dir =
            env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
        let out =
            std::path::absolute(args.out.clone().unwrap_or_else(|| target_dir.join("packages")))?;
        Ok(Self {
            sources: root.join("packages"),
            out,
            platform,
            binary,
            licenses,
            command_licenses,
            maven_group: maven::read_group(&root)?,
            is_debug: args.debug,
        })
    }

    /// Writes a package, and returns the instructions for installing it.
    fn build(&self, kind: Kind) -> Result<String> {
        eprintln!("Packing for {}", kind.language());
        match kind {
            Kind::Wheel => wheel::build(self),
            Kind::Jar => maven::build(self),
            Kind::Npm => npm::build(self),
            Kind::Command => {
                let path = self.out.join("bin").join(self.platform.command());
                write(&path, &self.binary)?;
                #[cfg(unix)]
                fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
                Ok(format!("    export MILENA_BIN=\"{}\"", path.display()))
            }
        }
    }
}

/// Builds the command with its default features, which need no C compiler, and returns its path.
fn build_command(root: &Path, is_debug: bool) -> Result<PathBuf> {
    let output = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args([
            "build",
            "--locked",
            "--package",
            "milena-cli",
            "--message-format",
            "json-render-diagnostics",
        ])
        .args(["--profile", if is_debug { "dev" } else { "release" }])
        .current_dir(root)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot run cargo")?;
    ensure!(output.status.success(), "cargo could not build the command");
    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let executable =
        messages.flatten().find_map(|message| message["executable"].as_str().map(PathBuf::from));
    executable.context("cargo has not named the command that it has built")
}

/// On Windows, mvn and npm are `.cmd` files, which `Command` does not find by itself.
fn find_tool(name: &str) -> Result<PathBuf> {
    let file = if cfg!(windows) { format!("{name}.cmd") } else { name.to_owned() };
    let folders = env::var_os("PATH").unwrap_or_default();
    let found =
        env::split_paths(&folders).map(|folder| folder.join(&file)).find(|path| path.is_file());
    found.with_context(|| format!("{name} is not installed"))
}

fn run_tool(name: &str, arguments: &[&str], folder: &Path) -> Result<()> {
    let status = Command::new(find_tool(name)?)
        .args(arguments)
        .current_dir(folder)
        .stdout(io::stderr())
        .status()?;
    ensure!(
        status.success(),
        "`{name} {}` has failed in {}",
        arguments.join(" "),
        folder.display()
    );
    Ok(())
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

fn write(path: &Path, content: &[u8]) -> Result<()> {
    let created = path.parent().map_or(Ok(()), fs::create_dir_all);
    created
        .and_then(|()| fs::write(path, content))
        .with_context(|| format!("cannot write {}", path.display()))
}
