//! `milena completions` and `milena man`. Both come from the definition of the command line.

use std::fs;
use std::io;
use std::path::Path;

use anyhow::Context as _;
use clap::{Command, CommandFactory as _};
use clap_complete::Shell;
use clap_mangen::Man;

use crate::Outcome;
use crate::args::Cli;
use crate::output::print;

pub(crate) fn print_completions(shell: Shell) -> anyhow::Result<Outcome> {
    // Generate into a buffer, because `generate` panics if it cannot write, for example to a closed
    // pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "milena", &mut script);
    print(&String::from_utf8_lossy(&script))
}

pub(crate) fn write_man_pages(dir: &Path) -> anyhow::Result<Outcome> {
    let mut command = Cli::command().disable_help_subcommand(true);
    command.build();

    fs::create_dir_all(dir)
        .and_then(|()| write_pages(&command, dir))
        .with_context(|| format!("cannot write the man pages to {}", dir.display()))?;
    Ok(Outcome::Done)
}

fn write_pages(command: &Command, dir: &Path) -> io::Result<()> {
    let man = Man::new(command.clone()).source(concat!("milena ", env!("CARGO_PKG_VERSION")));
    let mut page = Vec::new();
    man.render(&mut page)?;

    // The examples are a table, so `man` must not fill their lines.
    let page =
        String::from_utf8_lossy(&page).replace(".SH EXTRA\nExamples:\n", ".SH EXAMPLES\n.nf\n");
    fs::write(dir.join(man.get_filename()), page)?;

    let mut visible = command.get_subcommands().filter(|command| !command.is_hide_set());
    visible.try_for_each(|command| write_pages(command, dir))
}
