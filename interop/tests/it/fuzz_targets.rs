//! Compiles the targets of `fuzz/` without libFuzzer, and runs them on their seeds. `fuzz/` itself
//! needs a C++ compiler.

use std::fs;
use std::path::Path;

use anyhow::Result;

pub(crate) use self::stand_in::fuzz_target;

mod stand_in {
    /// Turns a target into a function `run`.
    macro_rules! fuzz_target {
        (|$data:ident: &[u8]| $body:block) => {
            pub(super) fn run($data: &[u8]) $body
        };
        (|$text:ident: &str| $body:block) => {
            pub(super) fn run(data: &[u8]) {
                let $text = &*String::from_utf8_lossy(data);
                $body
            }
        };
    }
    pub(crate) use fuzz_target;
}

type Target = fn(&[u8]);

macro_rules! targets {
    ($($name:ident $path:literal)+) => {
        $(
            #[allow(
                warnings,
                clippy::duplicate_mod,
                reason = "the file is the root of a crate with other lints"
            )]
            #[path = $path]
            mod $name;
        )+
        const TARGETS: &[(&str, Target)] = &[$((stringify!($name), $name::run)),+];
    };
}

targets! {
    avro "../../../fuzz/fuzz_targets/avro.rs"
    decode_request "../../../fuzz/fuzz_targets/decode_request.rs"
    decode_response "../../../fuzz/fuzz_targets/decode_response.rs"
    decompress "../../../fuzz/fuzz_targets/decompress.rs"
    frame_reader "../../../fuzz/fuzz_targets/frame_reader.rs"
    jaas "../../../fuzz/fuzz_targets/jaas.rs"
    json_schema "../../../fuzz/fuzz_targets/json_schema.rs"
    jwt "../../../fuzz/fuzz_targets/jwt.rs"
    login "../../../fuzz/fuzz_targets/login.rs"
    mapping_rules "../../../fuzz/fuzz_targets/mapping_rules.rs"
    oauthbearer "../../../fuzz/fuzz_targets/oauthbearer.rs"
    pem "../../../fuzz/fuzz_targets/pem.rs"
    protobuf "../../../fuzz/fuzz_targets/protobuf.rs"
    records "../../../fuzz/fuzz_targets/records.rs"
    scram "../../../fuzz/fuzz_targets/scram.rs"
    tls_accept "../../../fuzz/fuzz_targets/tls_accept.rs"
}

const FUZZ: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../fuzz");

#[test]
fn all_targets_without_c_code_are_listed() -> Result<()> {
    let manifest = fs::read_to_string(Path::new(FUZZ).join("Cargo.toml"))?;
    let names = manifest
        .lines()
        .filter_map(|line| line.strip_prefix("path = \"fuzz_targets/")?.strip_suffix(".rs\""));
    let missing: Vec<_> =
        names.filter(|name| TARGETS.iter().all(|(listed, _)| listed != name)).collect();
    assert_eq!(missing, ["zstd_against_c"]);
    Ok(())
}

#[test]
fn targets_pass_with_their_seeds() -> Result<()> {
    for (name, run) in TARGETS {
        run(&[0; 64]);
        let seeds = Path::new(FUZZ).join("seeds").join(name);
        if seeds.exists() {
            for seed in fs::read_dir(seeds)? {
                run(&fs::read(seed?.path())?);
            }
        }
    }
    Ok(())
}
