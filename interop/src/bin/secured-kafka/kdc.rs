//! An MIT KDC with the principals `kafka/localhost` and `ada`.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use milena_interop::Program;

/// Starts the KDC. Writes krb5.conf, the ticket cache `tickets`, and the keytabs `kafka`, `ada` and
/// `outdated` into `folder`.
pub(crate) fn start(folder: &Path) -> Result<Program> {
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    let home = folder.display();
    let conf = folder.join("krb5.conf");
    fs::write(
        &conf,
        format!(
            "[libdefaults]\ndefault_realm = MILENA.TEST\n[realms]\nMILENA.TEST = {{\nkdc = \
             {address}\nkdc_listen = {address}\nkdc_tcp_listen = {address}\ndatabase_name = \
             {home}/principals\nkey_stash_file = {home}/stash\n}}\n[logging]\nkdc = \
             FILE:/dev/stdout\n"
        ),
    )?;
    let command = |line: &str| {
        let mut command = Command::new("env");
        command
            .args(line.split(' '))
            .current_dir(folder)
            .env("KRB5_CONFIG", &conf)
            .env("KRB5_KDC_PROFILE", &conf);
        command
    };
    let run = |line: &str| {
        let output = command(line).output()?;
        ensure!(
            output.status.success(),
            "`{line}` failed: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(())
    };
    run("kdb5_util create -s -P master")
        .context("install krb5-kdc, krb5-admin-server and krb5-user")?;
    run("kadmin.local addprinc -randkey kafka/localhost")?;
    run("kadmin.local addprinc -randkey +requires_preauth ada")?;
    run("kadmin.local ktadd -k kafka kafka/localhost")?;
    // Each ktadd changes the key.
    run("kadmin.local ktadd -k outdated ada")?;
    run("kadmin.local ktadd -k ada ada")?;
    let mut kdc = Program::start(command("krb5kdc -n"))?;
    kdc.wait_for(|line| line.contains("commencing operation"))?;
    run("kinit -k -t ada -c tickets ada").map(|()| kdc)
}
