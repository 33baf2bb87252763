//! What differs for the broker of the container image: where it keeps its records, and on which
//! addresses it listens. The script `release/image/bin/start` asks for both.

use std::path::PathBuf;

use anyhow::Context as _;

use super::broker_settings::BrokerSettings;
use super::image_variables::ImageVariables;
use super::setup::read_given_settings;
use crate::args::{BrokerArgs, Global};
use crate::settings::Property;
use crate::{in_one_line, say, usage_error};

/// The image's value of `MILENA_DATA`. It is a link to the directory that [`data_dir`] chooses.
const DATA_LINK: &str = "/var/lib/milena/data";
const ALL_ADDRESSES: &str = "0.0.0.0";

/// The image's own volume.
const DEFAULT_DIR: &str = "/var/lib/kafka/data";
/// The places at which compose files mount a volume for the images that we replace, each with the
/// directory that we use there. The first one that is mounted wins.
const VOLUMES: [(&str, &str); 7] = [
    ("/bitnami", "/bitnami/kafka/data"),
    ("/bitnami/kafka", "/bitnami/kafka/data"),
    ("/bitnami/kafka/data", "/bitnami/kafka/data"),
    ("/tmp/kafka-logs", "/tmp/kafka-logs"),
    ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
    // The image's own volume covers the folder `data` of this one, so we use another folder.
    ("/var/lib/kafka", "/var/lib/kafka/milena"),
    ("/kafka", "/kafka/milena"),
];

/// Returns the directory for the records. They go where the replaced image kept them, so that they
/// land in the volume of the compose file.
///
/// # Errors
/// The settings or the list of mounts cannot be read.
pub(crate) fn data_dir(global: &Global, args: &BrokerArgs) -> anyhow::Result<PathBuf> {
    if global.is_data_explicit {
        return Ok(global.data.clone());
    }

    let variables = ImageVariables::of_process();
    let settings = read_settings(args, &variables)?;
    let of_settings = ["log.dirs", "log.dir"].into_iter().find_map(|name| {
        let mut dirs = settings.get(name)?.split(',').map(str::trim);
        dirs.find(|dir| !dir.is_empty())
    });
    let of_variable = variables.get("MILENA_DATA").filter(|dir| *dir != DATA_LINK);
    if let Some(dir) = of_settings.or(of_variable) {
        return Ok(dir.into());
    }

    let mounts = std::fs::read("/proc/self/mounts").context("cannot read /proc/self/mounts")?;
    Ok(dir_in_volume(&String::from_utf8_lossy(&mounts)).into())
}

/// `mounts` has a line for each mount, whose second word is the mount point.
fn dir_in_volume(mounts: &str) -> &'static str {
    let is_mounted = |path: &str| mounts.lines().any(|line| line.split(' ').nth(1) == Some(path));
    let volume = VOLUMES.into_iter().find(|(mount_point, _)| is_mounted(mount_point));
    volume.map_or(DEFAULT_DIR, |(_, dir)| dir)
}

/// Changes the options and the variables so that clients outside the container can connect.
///
/// # Errors
/// The settings cannot be read.
pub(super) async fn adapt_listeners(
    args: &mut BrokerArgs,
    variables: &mut ImageVariables,
) -> anyhow::Result<()> {
    let settings = read_settings(args, variables)?;
    let listeners = entries(settings.get("listeners"));
    let advertised = entries(settings.get("advertised.listeners"));
    if listeners.is_empty() {
        args.host.get_or_insert_with(|| ALL_ADDRESSES.to_owned());
        return Ok(());
    }

    for hint in hints_for_forwarded_ports(&listeners, &advertised) {
        say(&hint);
    }

    let mut opened = Vec::new();
    for entry in &listeners {
        opened.push(open_if_unresolved(entry).await);
    }
    if opened != listeners {
        args.properties.push(Property::new("listeners", &opened.join(",")));
        // Clients must still be told the names, which Kafka would have advertised.
        if advertised.is_empty() {
            variables.set("KAFKA_ADVERTISED_LISTENERS", &listeners.join(","));
        }
    }
    Ok(())
}

/// Returns the settings of the file, the variables and the command line, without any defaults.
fn read_settings(args: &BrokerArgs, variables: &ImageVariables) -> anyhow::Result<BrokerSettings> {
    let mut settings = read_given_settings(args, Some(variables))
        .map_err(|error| usage_error(in_one_line(&error)))?;
    for setting in &args.properties {
        settings.set(setting.clone());
    }
    Ok(settings)
}

fn entries(list: Option<&str>) -> Vec<&str> {
    let entries = list.unwrap_or_default().split([',', ' ', '\t', '\n']);
    entries.filter(|entry| !entry.is_empty()).collect()
}

/// The parts of `NAME://HOST:PORT`. An entry of another form is left to the broker, which reports
/// it.
struct Endpoint<'a> {
    listener: &'a str,
    host: &'a str,
    port: &'a str,
}

impl<'a> Endpoint<'a> {
    fn parse(entry: &'a str) -> Option<Self> {
        let (listener, address) = entry.split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        Some(Self { listener, host, port })
    }
}

/// A listener on a name such as `kafka` is meant for the container's network. If the container does
/// not have that name, as with a plain `docker run`, it listens on all of its addresses instead.
/// Addresses and names that resolve stay as they are, so a listener on localhost stays private.
async fn open_if_unresolved(entry: &str) -> String {
    let Some(Endpoint { listener, host, port }) = Endpoint::parse(entry) else {
        return entry.to_owned();
    };

    let is_name = host.starts_with(|first: char| first.is_ascii_alphabetic())
        && host.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if !is_name || tokio::net::lookup_host((host, 0)).await.is_ok() {
        return entry.to_owned();
    }

    say(&format!(
        "the name {host} does not resolve, so listener {listener} listens on all addresses of the \
         container"
    ));
    format!("{listener}://{ALL_ADDRESSES}:{port}")
}

/// The container cannot see how its ports are published, so it can only say what the settings
/// require.
fn hints_for_forwarded_ports(listeners: &[&str], advertised: &[&str]) -> Vec<String> {
    let mut hints = Vec::new();
    for inside in listeners.iter().copied().filter_map(Endpoint::parse) {
        for outside in advertised.iter().copied().filter_map(Endpoint::parse) {
            if inside.listener == outside.listener && inside.port != outside.port {
                hints.push(format!(
                    "listener {0} has port {1} in the container, but advertises {2}: clients reach \
                     it only if it is published as {2}:{1}",
                    inside.listener, inside.port, outside.port
                ));
            }
        }
    }
    hints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_go_into_the_volume_of_the_replaced_image() {
        for (mount_points, expected) in [
            (vec![], "/var/lib/kafka/data"),
            (vec!["/bitnami/kafka/config", "/kafka/secrets"], "/var/lib/kafka/data"),
            (vec!["/bitnami/kafka"], "/bitnami/kafka/data"),
            (vec!["/var/lib/kafka"], "/var/lib/kafka/milena"),
            (vec!["/var/lib/kafka", "/tmp/kraft-combined-logs"], "/tmp/kraft-combined-logs"),
        ] {
            let mut mounts = String::from("/dev/sda /var/lib/kafka/data ext4 rw 0 0\n");
            for mount_point in &mount_points {
                mounts += &format!("/dev/sda {mount_point} ext4 rw 0 0\n");
            }
            assert_eq!(dir_in_volume(&mounts), expected, "{mount_points:?}");
        }
    }

    #[test]
    fn only_a_listener_that_advertises_another_port_gets_a_hint() {
        let listeners = entries(Some("A://:9092, OUT_A://:9093,\nB://:9094"));
        let advertised = entries(Some("A://kafka:9092,OUT_A://localhost:19093,"));
        let hints = hints_for_forwarded_ports(&listeners, &advertised);
        assert!(matches!(&hints[..], [hint] if hint.ends_with("as 19093:9093")), "{hints:?}");
    }

    #[tokio::test]
    async fn only_a_name_that_does_not_resolve_is_opened() {
        for host in ["localhost", "10.0.0.1", "[fe80::1]", "", "localhost%lo"] {
            let entry = format!("A://{host}:1");
            assert_eq!(open_if_unresolved(&entry).await, entry);
        }
        // The resolver refuses a label of this length without asking a server.
        let unresolvable = format!("A://{}:1", "a".repeat(64));
        assert_eq!(open_if_unresolved(&unresolvable).await, "A://0.0.0.0:1");
    }
}
