//! [`Platform`]: the systems and processors that have packages.

use std::env::consts::{ARCH, OS};

use anyhow::{Context as _, Result};

/// The names of all platforms, as in [`Platform::name`].
pub(super) const PLATFORM_NAMES: [&str; 5] =
    ["darwin-arm64", "darwin-x64", "linux-arm64", "linux-x64", "win32-x64"];

/// The system and the processor have Node's names, also in the jars.
pub(super) struct Platform {
    pub(super) system: &'static str,
    pub(super) cpu: &'static str,
    is_static: bool,
}

impl Platform {
    /// Returns the platform of a Rust target, or else of this machine.
    pub(super) fn of(target: Option<&str>) -> Result<Self> {
        let target = target.map_or_else(|| format!("{ARCH}-{OS}"), str::to_owned);
        let translate = |names: &[(&str, &'static str)]| {
            names
                .iter()
                .find(|(in_rust, _)| target.contains(in_rust))
                .map_or("", |(_, in_node)| in_node)
        };
        let platform = Self {
            system: translate(&[
                ("linux", "linux"),
                ("darwin", "darwin"),
                ("macos", "darwin"),
                ("windows", "win32"),
            ]),
            cpu: translate(&[("x86_64", "x64"), ("aarch64", "arm64")]),
            is_static: target.ends_with("-musl"),
        };
        let is_known = PLATFORM_NAMES.contains(&platform.name().as_str());
        is_known.then_some(platform).with_context(|| {
            format!("there are no packages for {target}, only for {}", PLATFORM_NAMES.join(", "))
        })
    }

    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.system, self.cpu)
    }

    pub(super) fn command(&self) -> &'static str {
        if self.system == "win32" { "milena.exe" } else { "milena" }
    }

    pub(super) fn wheel_tags(&self) -> Vec<String> {
        let cpu = match (self.system, self.cpu) {
            ("win32", _) => "amd64",
            (_, "x64") => "x86_64",
            ("darwin", _) => "arm64",
            _ => "aarch64",
        };
        let systems: &[&str] = match self.system {
            "win32" => &["win"],
            "darwin" => &["macosx_11_0"],
            _ if self.is_static => &["manylinux_2_17", "manylinux2014", "musllinux_1_1"],
            // Such a command can need the glibc of the machine that has built it.
            _ => &["linux"],
        };
        systems.iter().map(|system| format!("{system}_{cpu}")).collect()
    }

    /// Checks the magic number and the processor in the header of an ELF, Mach-O or PE file.
    pub(super) fn can_run(&self, program: &[u8]) -> bool {
        let has = |offset: usize, bytes: &[u8]| {
            program.get(offset..).is_some_and(|rest| rest.starts_with(bytes))
        };
        match (self.system, self.cpu) {
            ("linux", "x64") => has(0, b"\x7fELF") && has(18, b"\x3e\0"),
            ("linux", _) => has(0, b"\x7fELF") && has(18, b"\xb7\0"),
            ("darwin", "x64") => has(0, b"\xcf\xfa\xed\xfe\x07\0\0\x01"),
            ("darwin", _) => has(0, b"\xcf\xfa\xed\xfe\x0c\0\0\x01"),
            _ => has(0, b"MZ") && (64..1024).any(|offset| has(offset, b"PE\0\0\x64\x86")),
        }
    }
}
