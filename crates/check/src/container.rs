//! [`ContainerEngine`]: stops and removes the containers of `--container`, and finds an address
//! that they can reach.
//!
//! `docker run` is only a client, and its container survives it. So the user's command gives each
//! container a name that the check has chosen, and the check sends its signals through the engine.
//! All names begin with the same random prefix, and the check touches no others.

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::process::{Environment, run_to_end};
use crate::args::{ANY_ENGINE, CheckArgs};
use crate::os::ExitGuard;
use crate::printer::Printer;

pub(super) const NAME_PLACEHOLDER: &str = "{container}";
const ENGINES: [&str; 3] = ["docker", "podman", "nerdctl"];
/// The limit for each command of the engine.
const ENGINE_TIMEOUT: Duration = Duration::from_mins(1);
/// An engine can still create a container shortly after its client was killed.
const CREATION_TIME: Duration = Duration::from_secs(1);
const REMOVAL_ATTEMPTS: u32 = 3;

/// Where the brokers and the proxies listen for the program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ListenAddress {
    pub(super) ip: IpAddr,
    /// What the program is told.
    pub(super) host: String,
}

impl ListenAddress {
    pub(super) fn loopback() -> Self {
        Self::from_ip(Ipv4Addr::LOCALHOST.into())
    }

    fn from_ip(ip: IpAddr) -> Self {
        Self { ip, host: ip.to_string() }
    }

    /// A name that the engine's virtual machine forwards to this machine's loopback address.
    fn forwarded(name: &str) -> Self {
        Self { host: name.to_owned(), ..Self::loopback() }
    }
}

#[derive(Debug)]
pub(super) struct ContainerEngine {
    /// Its command with the options that precede a subcommand, such as `sudo docker --context ci`.
    words: Vec<String>,
    /// The variables of `--set-env` apply to the engine too, because `DOCKER_HOST` may be among
    /// them.
    environment: Environment,
    prefix: String,
    starts: AtomicU32,
    printer: &'static dyn Printer,
    _guard: ExitGuard,
}

impl ContainerEngine {
    /// Returns `None` without `--container`.
    ///
    /// # Errors
    /// The command and that option do not fit each other.
    pub(super) fn new(
        args: &CheckArgs,
        printer: &'static dyn Printer,
    ) -> anyhow::Result<Option<Self>> {
        let tokens = tokens(&args.command);
        let has_name = args.command.iter().any(|word| word.contains(NAME_PLACEHOLDER));
        let words = match (args.container.as_deref(), find_engine(&tokens)) {
            (None, None) if !has_name => return Ok(None),
            (None, _) => bail!(
                "the command starts a container, which would survive the check's signals: add \
                 --container, and start it with `run --name {NAME_PLACEHOLDER}`"
            ),
            (Some(_), _) if !has_name => bail!(
                "with --container, the check must choose the container's name: start it with \
                 `docker run --name {NAME_PLACEHOLDER}` or `docker compose run --name \
                 {NAME_PLACEHOLDER}`"
            ),
            (Some(ANY_ENGINE), found) => found.context(
                "the command does not show its container engine: write --container=docker or \
                 --container=podman",
            )?,
            (Some(engine), _) => engine.split_whitespace().map(str::to_owned).collect(),
        };

        let environment = Environment {
            variables: args.variables.clone(),
            working_dir: args.working_dir.clone(),
            ..Environment::default()
        };
        let prefix = format!("milena-check-{:012x}-", rand::random::<u64>() >> 16);
        let _guard = ExitGuard::for_containers(&environment.program(&words), &prefix);
        Ok(Some(Self { words, environment, prefix, starts: 0.into(), printer, _guard }))
    }

    /// Returns a name for the next container.
    pub(super) fn new_name(&self) -> String {
        format!("{}{}", self.prefix, self.starts.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Sends the container's stop signal, and kills it after `grace`. Returns whether it has ended
    /// in time, without the kill.
    pub(super) async fn stop(&self, name: &str, grace: Duration) -> bool {
        let started_at = Instant::now();
        let seconds = grace.as_secs().max(1);
        // An error means that the container has ended already, or does not exist yet.
        drop(self.run(&["stop", "-t", &seconds.to_string(), name]).await);
        started_at.elapsed().as_secs() < seconds
    }

    /// Kills and removes a container, if it exists. The supervisor notices one that survives this
    /// by its requests.
    pub(super) async fn remove(&self, name: &str) {
        // Podman's `rm -f` would first send SIGTERM, which is no crash.
        drop(self.run(&["kill", name]).await);
        drop(self.run(&["rm", "-fv", name]).await);
    }

    /// Removes what cancelled runs have left behind, and names the containers for which that fails.
    pub(super) async fn remove_all(&self) {
        if self.starts.load(Ordering::Relaxed) == 0 {
            return;
        }

        let filter = format!("name={}", self.prefix);
        for _ in 0..REMOVAL_ATTEMPTS {
            sleep(CREATION_TIME).await;
            match self.run(&["ps", "-a", "--filter", &filter, "--format", "{{.Names}}"]).await {
                Ok(names) if names.is_empty() => return,
                Ok(names) => {
                    for name in names.iter().filter(|name| name.starts_with(&self.prefix)) {
                        self.remove(name).await;
                    }
                }
                Err(_) => {}
            }
        }

        self.printer.say(&format!(
            "some containers may be left: remove those whose names begin with {}",
            self.prefix
        ));
    }

    /// Returns an address of this machine that the container can reach.
    ///
    /// On Linux, a container in a bridge network reaches its host at the gateway of that network.
    /// It usually reaches the gateways of the other bridges too, because they are addresses of the
    /// same host. So a wrong guess at its network does no harm, unless that network is internal.
    ///
    /// # Errors
    /// The engine does not answer, or `--container-host` is no address of this machine.
    pub(super) async fn listen_address(&self, args: &CheckArgs) -> anyhow::Result<ListenAddress> {
        let context = || format!("`{}` does not work", self.words.join(" "));
        let ids = self.run(&["network", "ls", "-q"]).await.with_context(context)?;

        let tokens = tokens(&args.command);
        if let Some(host) = &args.container_host {
            let Ok(ip) = host.parse::<IpAddr>() else { return Ok(ListenAddress::forwarded(host)) };
            ensure!(
                !ip.is_unspecified() && is_own(ip),
                "--container-host {host} is no address of this machine"
            );
            return Ok(ListenAddress::from_ip(ip));
        }
        if network_option(&tokens) == Some("host") {
            return Ok(ListenAddress::loopback());
        }

        let mut gateways = Vec::new();
        // Inspect the networks one by one. Another program may remove one meanwhile, which would
        // make a single command for all of them fail.
        for id in &ids {
            let lines = self.run(&["network", "inspect", id]).await.unwrap_or_default();
            gateways
                .extend(parse_gateways(&lines.concat()).into_iter().filter(|(_, ip)| is_own(*ip)));
        }
        let dir = std::path::absolute(args.working_dir.as_deref().unwrap_or(Path::new(".")))?;
        if let Some(ip) = choose_gateway(&gateways, &tokens, &dir) {
            return Ok(ListenAddress::from_ip(ip));
        }

        let system =
            self.run(&["info", "--format", "{{.OperatingSystem}}"]).await.unwrap_or_default();
        if !cfg!(target_os = "linux") || system.concat().contains("Docker Desktop") {
            return Ok(ListenAddress::forwarded("host.docker.internal"));
        }

        self.printer.say(
            "no network of the container engine has its gateway on this machine, so the check \
             listens on 127.0.0.1. The container needs the host's network, or else start another \
             container in its network first, or use --container-host",
        );
        Ok(ListenAddress::loopback())
    }

    async fn run(&self, arguments: &[&str]) -> anyhow::Result<Vec<String>> {
        let mut command: Command = self.environment.program(&self.words);
        command.args(arguments);
        Ok(run_to_end(command, ENGINE_TIMEOUT).await?.lines)
    }
}

/// Splits the words of a command further, because one of them may be a script.
fn tokens(command: &[String]) -> Vec<&str> {
    command.iter().flat_map(|word| word.split_whitespace()).filter(|token| *token != "\\").collect()
}

/// Returns the command of the engine with which these words start a container.
fn find_engine(tokens: &[&str]) -> Option<Vec<String>> {
    for (index, token) in tokens.iter().enumerate() {
        let name = Path::new(token).file_stem().and_then(|name| name.to_str()).unwrap_or_default();
        let rest = &tokens[index + 1..];
        let engine = name.strip_suffix("-compose").unwrap_or(name);
        if !ENGINES.contains(&engine) || !rest.iter().any(|token| ["run", "up"].contains(token)) {
            continue;
        }

        let mut words: Vec<&str> = Vec::new();
        if tokens[..index].last() == Some(&"sudo") {
            words.push("sudo");
        }
        if engine == name {
            // The engine's own options, such as `--context ci`, precede its subcommand.
            words.push(token);
            words.extend(
                rest.iter().take_while(|word| !["run", "compose", "container"].contains(word)),
            );
        } else {
            // `docker-compose` starts its containers with `docker`.
            words.push(engine);
        }
        return Some(words.into_iter().map(str::to_owned).collect());
    }
    None
}

/// Returns the value of `--network`.
fn network_option<'a>(tokens: &[&'a str]) -> Option<&'a str> {
    tokens.iter().enumerate().find_map(|(index, token)| {
        match token.strip_prefix("--network").or_else(|| token.strip_prefix("--net"))? {
            "" => tokens.get(index + 1).copied(),
            rest => rest.strip_prefix('='),
        }
    })
}

/// Returns the names and the IPv4 gateways in the output of `network inspect`, which Docker and
/// Podman spell differently.
fn parse_gateways(json: &str) -> Vec<(String, IpAddr)> {
    let mut gateways = Vec::new();
    for network in serde_json::from_str::<Vec<Value>>(json).unwrap_or_default() {
        let name = network["Name"].as_str().or(network["name"].as_str()).unwrap_or_default();
        let subnets = network["IPAM"]["Config"].as_array().or(network["subnets"].as_array());
        for subnet in subnets.into_iter().flatten() {
            let gateway = subnet["Gateway"].as_str().or(subnet["gateway"].as_str());
            if let Some(Ok(ip)) = gateway.map(str::parse::<Ipv4Addr>) {
                gateways.push((name.to_owned(), ip.into()));
            }
        }
    }
    gateways
}

/// Prefers the network that the command names, then one of its compose project, and then the
/// default network.
fn choose_gateway(gateways: &[(String, IpAddr)], tokens: &[&str], dir: &Path) -> Option<IpAddr> {
    // Compose names a network `<project>_<name>`, where the project is the value of `-p` or the
    // directory of the compose file. We do not parse its options, so each word of the command and
    // each of their directories is a candidate.
    let dirs = tokens.iter().filter_map(|token| Path::new(token).parent()).chain([dir]);
    let projects: Vec<String> = (dirs.filter_map(|dir| dir.file_name()?.to_str()))
        .chain(tokens.iter().copied())
        .map(|project| format!("{}_", project.to_lowercase()))
        .collect();

    let rank = |name: &str| {
        let is_of_project = projects.iter().any(|project| name.starts_with(project));
        let is_named = network_option(tokens) == Some(name);
        let is_default = ["bridge", "podman"].contains(&name);
        (is_named, is_of_project, is_default)
    };
    gateways.iter().max_by_key(|(name, _)| rank(name)).map(|(_, ip)| *ip)
}

/// Whether `ip` is an address of this machine. The gateway of a container network is not if the
/// engine runs in a virtual machine or without root, or if its bridge is down.
fn is_own(ip: IpAddr) -> bool {
    TcpListener::bind((ip, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(line: &str) -> Vec<&str> {
        line.split(' ').collect()
    }

    #[test]
    fn check_36_engine_is_the_one_that_starts_the_container() {
        let cases = [
            ("docker run --name x image", Some("docker")),
            ("docker container run image", Some("docker")),
            ("sh -c exec /usr/bin/podman run image", Some("/usr/bin/podman")),
            (
                "sudo docker --context ci compose -f a.yaml run billing",
                Some("sudo docker --context ci"),
            ),
            ("bin/docker-compose -p shop run billing", Some("docker")),
            ("podman-compose up", Some("podman")),
            ("cargo run --bin docker", None),
            ("./start.sh {container}", None),
        ];
        for (line, expected) in cases {
            assert_eq!(
                find_engine(&split(line)).map(|words| words.join(" ")).as_deref(),
                expected,
                "{line}"
            );
        }
    }

    #[test]
    fn check_36_gateway_is_that_of_the_containers_network() {
        let docker = r#"[{"Name": "bridge", "IPAM": {"Config": [{"Gateway": "fd00::1"},
                                                                {"Gateway": "172.17.0.1"}]}},
                         {"Name": "host", "IPAM": {"Config": null}}]"#;
        let podman = r#"[{"name": "shop_default", "subnets": [{"gateway": "10.89.0.1"}]},
                         {"name": "backend", "subnets": [{"gateway": "10.89.1.1"}]}]"#;
        let gateways =
            [parse_gateways(docker), parse_gateways(podman), parse_gateways("Error")].concat();
        let cases = [
            ("docker run image", "/src/other", "172.17.0.1"),
            ("docker run --network-alias a --network backend image", "/src/shop", "10.89.1.1"),
            ("docker run --net=backend image", "/src/other", "10.89.1.1"),
            ("docker compose run billing", "/src/Shop", "10.89.0.1"),
            ("docker compose -p shop run billing", "/src/other", "10.89.0.1"),
            ("docker compose -f shop/compose.yaml run billing", "/src", "10.89.0.1"),
        ];
        for (line, dir, expected) in cases {
            assert_eq!(
                choose_gateway(&gateways, &split(line), Path::new(dir)),
                expected.parse().ok(),
                "{line}"
            );
        }
    }
}
