//! The programs of our two clients. `HardWorlds.java` and `hard_worlds.py` in `interop/clients`
//! have the same ones.
//!
//! The arguments are `ROLE TOPIC FILLER producer.KEY=VALUE... consumer.KEY=VALUE...`. `FILLER` is a
//! file with the bytes for the values. A program prints `ready` when it has its client, and
//! `restarted REASON` if it needs a new one. At the end of its input, it closes the client and
//! prints `closed`.
//!
//! | role | input | output |
//! |---|---|---|
//! | `produce` | `send FIRST COUNT SIZE STRIDE KEYS TIMESTAMP`: see [`SendCommand`] | `RESULT NUMBER 1 REASON` for each record |
//! | `transact` | `send ...`, and then `commit` or `abort` | `RESULT FIRST COUNT REASON` for each transaction |
//! | `consume` | `stall MILLISECONDS`: the handler needs this time once | `record PARTITION NUMBER` for each handled record |
//! | `copy` | the same | none: it copies the records to `TOPIC-copy` in transactions |
//!
//! `RESULT` is `ok`, `failed` (maybe written), `refused` (not written) or `aborted` (as the input
//! has asked).
//!
//! With the argument [`REPORT_SESSION_TIMEOUTS`], Milena's `consume` also prints
//! `timed-out PARTITION OFFSET` when it gets a partition back that it has lost by the session
//! timeout. `OFFSET` is the group's commit.

mod command;
mod drop_in;
mod native;

use anyhow::{Result, bail};

use self::command::Arguments;
pub(crate) use self::command::{REPORT_SESSION_TIMEOUTS, SendCommand};

/// `client` is `milena` or `drop-in`.
pub(crate) fn run(client: &str, arguments: &[&str]) -> Result<()> {
    let arguments = Arguments::parse(arguments)?;
    match client {
        "milena" => native::run(&arguments)?,
        "drop-in" => drop_in::run(&arguments)?,
        _ => bail!("unknown client `{client}`"),
    }
    println!("closed");
    Ok(())
}
