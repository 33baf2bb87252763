//! [`Wire`]: executes the commands of an engine with the simulated network.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_core::engine::{Command, Event};
use milena_core::network::ConnectionId;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use crate::network::{MachineId, Network};
use crate::sim::{Sim, broker_named};
use crate::witness::Witness;

/// Executes the commands of an engine.
pub(super) struct Wire {
    sim: Arc<Sim>,
    machine: MachineId,
    events: UnboundedSender<Event>,
    connections: BTreeMap<ConnectionId, Line>,
    witness: Witness,
}

struct Line {
    frames: UnboundedSender<(Bytes, bool)>,
    task: AbortHandle,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Wire {
    /// Creates the wire of a client, and the receiver of its events.
    pub(super) fn new(sim: Arc<Sim>, client: u32) -> (Self, UnboundedReceiver<Event>) {
        let (events, inbox) = unbounded_channel();
        let witness = Witness::new(Arc::clone(&sim), client);
        let machine = MachineId::Client(client);
        (Self { sim, machine, events, connections: BTreeMap::new(), witness }, inbox)
    }

    /// The witness, which observes requests and responses.
    pub(super) fn witness(&mut self) -> &mut Witness {
        &mut self.witness
    }

    pub(super) fn execute_command(&mut self, command: Command) {
        match command {
            Command::Resolve { node, host, port } => {
                let found = broker_named(&host).and_then(|id| u8::try_from(id).ok());
                let result = match found {
                    Some(id) => Ok(vec![SocketAddr::from(([10, 0, 0, id], port))]),
                    None => Err("no such host".to_owned()),
                };
                let (events, delay) = (self.events.clone(), self.sim.chance().time(ms(0), ms(5)));
                let event = Event::Resolved { node, host, result };
                tokio::spawn(async move {
                    sleep(delay).await;
                    let _ended = events.send(event);
                });
            }
            Command::Connect { connection, address, .. } => {
                let (frames, queue) = unbounded_channel();
                let to = broker_named(&address.ip().to_string()).unwrap_or(-1);
                self.witness.connect(connection, to);
                let (network, from) = (self.sim.network.clone(), self.machine);
                let line = connection_task(network, from, MachineId::Broker(to), address.port(), queue);
                let events = self.events.clone();
                let task = tokio::spawn(async move {
                    let reason = line.run(connection, &events).await;
                    let _ended = events.send(Event::Disconnected { connection, reason });
                });
                self.connections.insert(connection, Line { frames, task: task.abort_handle() });
            }
            Command::Transmit { connection, frame, notify, .. } => {
                if let Some(line) = self.connections.get(&connection) {
                    let frame = frame.to_bytes();
                    self.witness.send(connection, &frame);
                    let _broken = line.frames.send((frame, notify));
                }
            }
            Command::Close { connection } => {
                self.connections.remove(&connection);
            }
            Command::Sasl { .. } => unreachable!("the simulated clients have no SASL"),
            Command::Run(mut job) => {
                job.run();
                let _ended = self.events.send(Event::JobEnded(job));
            }
        }
    }
}

struct ConnectionTask {
    network: Network,
    from: MachineId,
    to: MachineId,
    port: u16,
    queue: UnboundedReceiver<(Bytes, bool)>,
}

fn connection_task(
    network: Network,
    from: MachineId,
    to: MachineId,
    port: u16,
    queue: UnboundedReceiver<(Bytes, bool)>,
) -> ConnectionTask {
    ConnectionTask { network, from, to, port, queue }
}

impl ConnectionTask {
    /// Connects, then sends and receives frames. Returns the reason of the end.
    async fn run(mut self, connection: ConnectionId, events: &UnboundedSender<Event>) -> String {
        let mut stream = match self.network.connect(self.from, self.to, self.port).await {
            Ok(stream) => stream,
            Err(error) => return error.to_string(),
        };
        let out = stream.clone();
        let _ended = events.send(Event::Connected { connection });
        loop {
            tokio::select! {
                biased;
                frame = self.queue.recv() => match frame {
                    Some((frame, notify)) => {
                        if let Err(error) = out.send(frame) {
                            return error.to_string();
                        }
                        if notify {
                            let _ended = events.send(Event::Transmitted { connection });
                        }
                    }
                    None => return "closed".to_owned(),
                },
                frame = stream.frame() => match frame {
                    Ok(Some(frame)) => {
                        let _ended = events.send(Event::Received { connection, frame });
                    }
                    Ok(None) => return "the broker has closed the connection".to_owned(),
                    Err(error) => return error.to_string(),
                },
            }
        }
    }
}

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
