//! `milena::properties::parse` reads random files like Java's `Properties.load`.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};

const FILES: usize = 20_000;

/// The pieces of which the files are made, separated by `|`. Frequent ones occur twice.
const PIECES: &str = concat!(
    "a|a|b|key|u|t|n|r|f|0|4|e|F|+|-|é|€|😀|\u{feff}|\0|=|=|:|#|!|",
    " | |\t|\u{c}|\u{b}|\u{a0}|\n|\n|\r|\r\n|\u{85}|\u{2028}|\\\n|\\\r|\\\r\n|",
    r"\|\|\\|\t|\n|\r|\f|\ |\=|\u0041|\u00E9|\u000a|\u003d|\u005c|\ud83d\ude00|\ud83d|\ude00|\u00",
);

#[test]
fn random_properties_files_are_read_like_in_java() -> Result<()> {
    let files = random_files();
    let input = tempfile::NamedTempFile::new()?;
    fs::write(&input, files.iter().map(|file| hex(file) + "\n").collect::<String>())?;
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/properties/LoadProperties.java");
    let Ok(java) =
        Command::new("java").args(["-XX:TieredStopAtLevel=1", source]).arg(input.path()).output()
    else {
        milena_interop::skip("java is not installed");
        return Ok(());
    };
    ensure!(java.status.success(), "{}", String::from_utf8_lossy(&java.stderr));
    let output = String::from_utf8(java.stdout)?;
    assert_eq!(output.lines().count(), FILES);
    let refused = output.lines().filter(|line| *line == "refused").count();
    assert!((FILES / 50..FILES / 2).contains(&refused), "Java refuses {refused} files");

    let different: Vec<_> = files
        .iter()
        .zip(output.lines())
        .filter(|(file, in_java)| parse(file) != *in_java)
        .collect();
    if let Some((file, in_java)) = different.iter().min_by_key(|(file, _)| file.len()) {
        panic!(
            "{} files differ, such as {file:?}: {:?} here, {in_java:?} in Java",
            different.len(),
            parse(file)
        );
    }
    Ok(())
}

/// The same files in each run, from a linear congruential generator.
fn random_files() -> Vec<String> {
    let pieces: Vec<_> = PIECES.split('|').collect();
    let mut state = 1_u64;
    let mut below = |limit: usize| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % limit
    };
    (0..FILES).map(|_| (0..below(30)).map(|_| pieces[below(pieces.len())]).collect()).collect()
}

/// Returns the line that `LoadProperties` prints for this file.
fn parse(file: &str) -> String {
    match milena::properties::parse(file) {
        Ok(settings) => {
            settings.iter().map(|(key, value)| format!("{}={} ", hex(key), hex(value))).collect()
        }
        Err(_) => "refused".to_owned(),
    }
}

fn hex(text: &str) -> String {
    text.bytes().map(|byte| format!("{byte:02x}")).collect()
}
