//! Applies the commands that begin or end faults to a cluster.

use std::time::Duration;

use milena_broker::{ClusterError, EmbeddedCluster, FaultGuard, Intercept, InterceptAction};
use milena_control::{Command, ControlError, ControlErrorKind, NamedAction, parse_api};
use milena_schemas::server::ClusterExt as _;

/// Returns the guard of the fault, if it has one.
pub(super) async fn apply(
    cluster: &EmbeddedCluster,
    command: &Command,
) -> Result<Option<FaultGuard>, ControlError> {
    let millis = Duration::from_millis;
    let done = match *command {
        // This only checks the broker ids. The network partition ends when the journal drops its
        // guard.
        Command::Join { a, b } => cluster.faults(a).and(cluster.faults(b)).map(|_| None),
        Command::Kill { broker } => cluster.kill(broker).map(|()| None),
        Command::Stop { broker } => cluster.stop(broker).await.map(|()| None),
        Command::Restart { broker } => cluster.restart(broker).await.map(|()| None),
        Command::Pause { broker } => cluster.pause(broker).map(|()| None),
        Command::Resume { broker } => cluster.resume(broker).map(|()| None),
        Command::Heal { broker: Some(broker) } => cluster.heal(broker).map(|()| None),
        Command::Heal { broker: None } => {
            cluster.heal_all();
            Ok(None)
        }
        Command::BlackHole { broker } => cluster.black_hole(broker).map(Some),
        Command::Partition { a, b, one_way: false } => cluster.partition(a, b).map(Some),
        Command::Partition { a, b, one_way: true } => cluster.partition_one_way(a, b).map(Some),
        Command::PartitionClients { broker } => cluster.partition_clients(broker).map(Some),
        Command::Delay { broker, ms } => cluster.delay(broker, millis(ms)).map(Some),
        Command::Throttle { broker, bytes_per_second } => {
            cluster.throttle(broker, bytes_per_second).map(Some)
        }
        Command::DiskFull { broker } => cluster.disk_full(broker).map(Some),
        Command::FsyncFails { broker } => cluster.fsync_fails(broker).map(Some),
        Command::SlowDisk { broker, ms } => cluster.slow_disk(broker, millis(ms)).map(Some),
        Command::ClockSkew { broker, ms } => cluster.clock_skew(broker, ms).map(Some),
        Command::CutClient { ref client_id } => cluster.cut_client(client_id).map(Some),
        Command::BlackHoleSchemaRegistry {} => cluster.black_hole_schema_registry().map(Some),
        Command::DelaySchemaRegistry { ms } => cluster.delay_schema_registry(millis(ms)).map(Some),
        Command::Intercept {
            ref api,
            ref action,
            ref client_id,
            broker,
            ref topic,
            fraction,
            times,
            include_inter_broker,
        } => {
            let mut intercept = Intercept::on(parse_api(api).map_err(ControlError::invalid)?);
            if let Some(client_id) = client_id {
                intercept = intercept.client_id(client_id);
            }
            if let Some(broker) = broker {
                intercept = intercept.broker(broker);
            }
            if let Some(topic) = topic {
                intercept = intercept.topic(topic);
            }
            if let Some(fraction) = fraction {
                intercept = intercept.fraction(fraction);
            }
            if let Some(times) = times {
                intercept = intercept.times(times);
            }
            if include_inter_broker {
                intercept = intercept.include_inter_broker();
            }

            let action = NamedAction::parse(action).map_err(ControlError::invalid)?;
            cluster.intercept(intercept, intercept_action(action)).map(Some)
        }
        _ => return Err(ControlError::invalid("the command neither begins nor ends a fault")),
    };
    done.map_err(control_error)
}

fn intercept_action(action: NamedAction) -> InterceptAction {
    match action {
        NamedAction::Error(code) => InterceptAction::error(code),
        NamedAction::Delay(ms) => InterceptAction::delay(Duration::from_millis(ms)),
        NamedAction::LoseRequest => InterceptAction::lose_request(),
        NamedAction::LoseResponse => InterceptAction::lose_response(),
        NamedAction::Disconnect => InterceptAction::disconnect(),
        NamedAction::DisconnectAfterHandling => InterceptAction::disconnect_after_handling(),
    }
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub(super) fn control_error(error: ClusterError) -> ControlError {
    let kind = match error {
        ClusterError::TimedOut { .. } => ControlErrorKind::TimedOut,
        _ => ControlErrorKind::Failed,
    };
    ControlError::new(kind, error.to_string())
}
