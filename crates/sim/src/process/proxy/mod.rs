//! [`Proxy`]: faults for single requests and responses of a process. They end when the faults are
//! healed.

mod errors;
mod other_cluster;
mod real_errors;
mod stale_metadata;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_broker::simulation::error_response;
use milena_protocol::messages::ApiVersionsRequest;
use milena_protocol::{ApiKey, Decoder, ErrorCode, decode_request_head, encode_request};
use parking_lot::Mutex;
use tokio::time::sleep;

use self::errors::{Codes, PassedWork};
use self::real_errors::RequestKind;
use self::stale_metadata::{Question, StaleMetadata};
use self::versions::OlderVersions;
use crate::choices::spread;
use crate::history::InjectedError;
use crate::note;
use crate::plan::Plan;
use crate::rng::SimRng;
use crate::sim::{Phase, Sim};
use crate::worlds::WorldKind;

/// The longest delay of a request or a response, in milliseconds.
const MAX_DELAY_MS: i64 = 12_000;

/// What happens to a request.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// The broker does not get it, and the response has an error.
    Refused(Codes),
    /// The same, with a code that Kafka really sends for this API.
    RealError {
        code: ErrorCode,
        is_recoverable: bool,
    },
    /// The broker handles it, but the response has an error that leaves the result open.
    UnknownResult,
    /// The request is delayed, and so are the later requests on its connection. It arrives even if
    /// the client has closed the connection.
    LateRequest,
    LateResponse,
    /// The request never arrives, nor does any later request of its connection.
    LostRequest,
    /// The broker handles it, and then the connection is reset.
    LostResponse,
}

const FAULTS: [(&str, Fault); 8] = [
    ("wire/retriable-errors", Fault::Refused(Codes::Retriable)),
    ("wire/unknown-errors", Fault::Refused(Codes::Unknown)),
    ("wire/any-errors", Fault::Refused(Codes::Any)),
    ("wire/unknown-results", Fault::UnknownResult),
    ("wire/late-requests", Fault::LateRequest),
    ("wire/late-responses", Fault::LateResponse),
    ("wire/lost-requests", Fault::LostRequest),
    ("wire/lost-responses", Fault::LostResponse),
];

/// Loses the JoinGroup requests of a process that has already been in the group.
const LOST_JOINS: &str = "wire/lost-joins";

/// Refuses the first requests of each API with the codes of [`real_errors`].
const FIRST_ERRORS: &str = "wire/first-errors";

/// Closes a connection at a large response.
const RESPONSE_LIMIT: &str = "wire/response-limit";

/// Answers some Metadata requests with old responses.
const STALE_METADATA: &str = "wire/stale-metadata";

fn faults_of(plan: &Plan) -> impl Iterator<Item = (&'static str, Fault)> {
    FAULTS.into_iter().filter(|(name, _)| plan.has_faults && plan.choices.has(name, 8))
}

/// What happens to a response.
enum Change {
    Replace(Bytes),
    LowerVersions(i16),
    /// It passes, and may be replayed later.
    Remember(Question),
    /// It becomes a Metadata response of another cluster, in this version.
    OfOtherCluster(i16),
    Delay(Duration),
    Lose,
}

/// The faults of a process.
pub(super) struct Proxy {
    sim: Arc<Sim>,
    client: u32,
    faults: Vec<(&'static str, Fault)>,
    size_limit: Option<usize>,
    /// The size of a response above which the proxy closes the connection.
    response_limit: Option<usize>,
    versions: OlderVersions,
    rng: Mutex<SimRng>,
    /// The share of each API's requests that get each fault, in percent.
    shares: Mutex<BTreeMap<(&'static str, ApiKey), u64>>,
    passed: Mutex<PassedWork>,
    /// Whether the process can miss a rebalance while its heartbeats arrive.
    loses_joins: bool,
    /// With [`FIRST_ERRORS`]: the kinds of which a request has passed.
    passed_kinds: Option<Mutex<BTreeSet<RequestKind>>>,
    stale_metadata: Option<Mutex<StaleMetadata>>,
}

impl Proxy {
    pub(super) fn draw(sim: &Arc<Sim>, client: u32) -> Arc<Self> {
        let choices = &sim.plan.choices;
        let is_stateful = choices.enabled().contains_key("stateful-members");
        Arc::new(Self {
            sim: Arc::clone(sim),
            client,
            faults: faults_of(&sim.plan).collect(),
            size_limit: sim.plan.proxy_size_limit(),
            response_limit: (sim.plan.has_faults && choices.has(RESPONSE_LIMIT, 8))
                .then(|| spread(&mut choices.rng(RESPONSE_LIMIT), 1_000, 2 << 20) as usize),
            versions: OlderVersions::draw(&sim.plan),
            rng: Mutex::new(choices.rng(&format!("wire/{client}/{:?}", sim.now()))),
            shares: Mutex::default(),
            passed: Mutex::default(),
            loses_joins: sim.plan.has_faults
                && choices.has(LOST_JOINS, if is_stateful { 50 } else { 2 }),
            passed_kinds: (sim.plan.has_faults && choices.has(FIRST_ERRORS, 0))
                .then(Mutex::default),
            stale_metadata: (sim.plan.has_faults && choices.has(STALE_METADATA, 8))
                .then(Mutex::default),
        })
    }

    fn is_active(&self) -> bool {
        self.sim.phase() == Phase::Running
    }

    /// Chooses the fault for a request, if any. Most APIs get no fault, so that the client gets far
    /// enough to use the other ones.
    fn fault_for(&self, kind: RequestKind) -> Option<(&'static str, Fault)> {
        let api = kind.api;
        if self.loses_joins && api == ApiKey::JoinGroup && self.is_active() && self.has_assignment()
        {
            return self.rng.lock().percent(50).then_some((LOST_JOINS, Fault::LostRequest));
        }
        if let Some(passed_kinds) = self.passed_kinds.as_ref().filter(|_| self.is_active()) {
            let mut passed_kinds = passed_kinds.lock();
            let mut rng = self.rng.lock();
            if !passed_kinds.contains(&kind)
                && rng.percent(40)
                && let Some((code, is_recoverable)) = real_errors::draw(kind, &mut rng)
            {
                return Some((FIRST_ERRORS, Fault::RealError { code, is_recoverable }));
            }
            passed_kinds.insert(kind);
        }
        let choices = &self.sim.plan.choices;
        self.faults.iter().copied().find(|(name, _)| {
            let draw = || match choices.world() {
                WorldKind::LostEndTxn if api == ApiKey::EndTxn => 25,
                WorldKind::LostEndTxn => 0,
                _ => choices.rng(&format!("{name}/{api:?}")).pick(&[0, 0, 0, 0, 3, 10, 10, 40]),
            };
            let share = *self.shares.lock().entry((name, api)).or_insert_with(draw);
            self.is_active() && self.rng.lock().percent(share)
        })
    }

    fn has_assignment(&self) -> bool {
        self.sim.history().group.assigned.keys().any(|(.., client)| *client == self.client)
    }

    fn delay(&self) -> Duration {
        Duration::from_millis(spread(&mut self.rng.lock(), 50, MAX_DELAY_MS).cast_unsigned())
    }

    /// Waits for the delay, or until the faults are healed.
    async fn hold(&self, delay: Duration) {
        let healed = self.sim.phase_changed.notified();
        if self.is_active() {
            tokio::select! {
                biased;
                () = healed => {}
                () = sleep(delay) => {}
            }
        }
    }
}

/// A connection through the proxy.
pub(super) struct ProxyConnection {
    proxy: Arc<Proxy>,
    broker: i32,
    /// By correlation id.
    changes: Mutex<BTreeMap<i32, Change>>,
    /// Whether the broker looks old. Its upgrade then ends the connection.
    is_old: bool,
    /// Whether the broker looks like one of another cluster. The connection ends with the faults.
    is_of_other_cluster: bool,
}

impl ProxyConnection {
    pub(super) fn new(proxy: &Arc<Proxy>, broker: i32, is_of_other_cluster: bool) -> Self {
        let is_old = proxy.is_active() && proxy.versions.apply_to(broker);
        Self {
            proxy: Arc::clone(proxy),
            broker,
            changes: Mutex::default(),
            is_old,
            is_of_other_cluster,
        }
    }

    /// Waits until the broker at the other end is replaced by an upgraded one, or by one of the
    /// right cluster. Like a real restart, that ends idle connections too, so a client never has
    /// connections to the old and the new broker at the same time.
    pub(super) async fn wait_for_replacement(&self) {
        while self.proxy.is_active() || !(self.is_old || self.is_of_other_cluster) {
            self.proxy.sim.phase_changed.notified().await;
        }
    }

    /// Returns the frame that the broker gets. Both have their length prefix. An error resets the
    /// connection.
    pub(super) async fn pass_request(&self, frame: Bytes) -> io::Result<Bytes> {
        let Proxy { sim, client, size_limit, .. } = &*self.proxy;
        let has_limit = self.proxy.is_active() || sim.plan.has_lasting_link(*client);
        let is_too_large = has_limit && size_limit.is_some_and(|limit| frame.len() > limit);
        let broker_limit = sim.plan.cluster.broker_settings.number("socket.request.max.bytes");
        if (is_too_large || broker_limit.is_some_and(|limit| frame.len() as i64 - 4 > limit))
            && let Some(machine) = sim.history().producers.get_mut(client)
        {
            machine.oversized_requests.push(sim.now());
        }
        if is_too_large {
            note!(
                sim.trace,
                "the proxy closes a connection of c{client} at a request of {} bytes",
                frame.len()
            );
            sim.visit("wire: a request was too large for the proxy");
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let mut body = Decoder::new(frame.slice(4..));
        let head = decode_request_head(&mut body).map_err(io::Error::other)?;
        let api = head.api().ok_or(io::ErrorKind::InvalidData)?;
        let change = |change| drop(self.changes.lock().insert(head.correlation_id, change));
        if self.is_of_other_cluster {
            sim.visit("wire: an address led to another cluster");
            match api {
                ApiKey::ApiVersions => {
                    return Ok(other_cluster::api_versions_request(&head, body).unwrap_or(frame));
                }
                ApiKey::Metadata => change(Change::OfOtherCluster(head.api_version)),
                _ => sim
                    .history()
                    .broken
                    .push(format!("sent to another cluster: {api:?} of c{client}")),
            }
            return Ok(frame);
        }
        if let Some(stale) = &self.proxy.stale_metadata
            && api == ApiKey::Metadata
            && self.proxy.is_active()
        {
            let question = (
                head.client_id.as_deref().map(str::to_owned),
                frame.slice(frame.len() - body.remaining()..),
            );
            let old =
                stale.lock().replay(&question, head.correlation_id, &mut self.proxy.rng.lock());
            if old.is_some() {
                note!(sim.trace, "c{client} -> b{} Metadata gets an old response", self.broker);
                sim.visit(STALE_METADATA);
            }
            change(old.map_or(Change::Remember(question), Change::Replace));
        }
        let has_faults = !self.proxy.faults.is_empty()
            || self.proxy.loses_joins
            || self.proxy.passed_kinds.is_some();
        if !has_faults && !self.is_old {
            return Ok(frame);
        }
        let kind =
            RequestKind::of(api, head.api_version, frame.slice(frame.len() - body.remaining()..));
        let work = errors::work_of(api, head.api_version, body);
        if self.is_old && api == ApiKey::ApiVersions {
            change(Change::LowerVersions(head.api_version));
        } else if let Some((name, fault)) = self.proxy.fault_for(kind) {
            let describe = |detail: &dyn std::fmt::Display| {
                note!(sim.trace, "c{client} -> b{} {api:?} gets {name} {detail}", self.broker);
                sim.visit(name);
            };
            let is_recoverable = matches!(fault, Fault::RealError { is_recoverable: true, .. });
            let replace = |code| {
                let response = error_response(frame.slice(4..), code)?;
                describe(&code);
                sim.history().injected_errors.push(InjectedError {
                    at: sim.now(),
                    client: *client,
                    api,
                    code,
                    is_recoverable,
                });
                change(Change::Replace(response.to_bytes().slice(4..)));
                Some(())
            };
            // Send the broker a harmless request instead, so that the injected response keeps its
            // place in the order of responses.
            let harmless = || {
                let request =
                    encode_request(&ApiVersionsRequest::default(), 0, head.correlation_id, None);
                Ok(request.map_err(io::Error::other)?.to_bytes())
            };
            match fault {
                Fault::Refused(codes) => {
                    let is_repeat = self.proxy.passed.lock().contains(&work);
                    let code = codes.draw(api, is_repeat, &mut self.proxy.rng.lock());
                    if replace(code).is_some() {
                        return harmless();
                    }
                }
                Fault::RealError { code, .. } => {
                    if replace(code).is_some() {
                        return harmless();
                    }
                }
                Fault::UnknownResult => {
                    _ = replace(errors::unknown_result(api, &mut self.proxy.rng.lock()));
                }
                Fault::LateRequest => {
                    let delay = self.proxy.delay();
                    describe(&format_args!("{delay:?}"));
                    self.proxy.passed.lock().insert(&work);
                    self.proxy.hold(delay).await;
                }
                Fault::LateResponse => {
                    describe(&"");
                    change(Change::Delay(self.proxy.delay()));
                }
                Fault::LostRequest => {
                    describe(&"");
                    pending::<()>().await;
                }
                Fault::LostResponse => {
                    describe(&"");
                    change(Change::Lose);
                }
            }
        }
        self.proxy.passed.lock().insert(&work);
        Ok(frame)
    }

    /// Returns the frame that the client gets. Neither has a length prefix. An error resets the
    /// connection.
    pub(super) async fn pass_response(&self, frame: Bytes) -> io::Result<Bytes> {
        let Proxy { sim, client, response_limit, .. } = &*self.proxy;
        if self.proxy.is_active() && response_limit.is_some_and(|limit| frame.len() > limit) {
            note!(
                sim.trace,
                "the proxy closes a connection of c{client} at a response of {} bytes",
                frame.len()
            );
            sim.visit(RESPONSE_LIMIT);
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let change =
            frame.first_chunk().and_then(|id| self.changes.lock().remove(&i32::from_be_bytes(*id)));
        match change {
            None => Ok(frame),
            Some(Change::Replace(response)) => Ok(response),
            Some(Change::LowerVersions(version)) => {
                Ok(self.proxy.versions.lower(&frame, version, sim).unwrap_or(frame))
            }
            Some(Change::Remember(question)) => {
                self.proxy
                    .stale_metadata
                    .iter()
                    .for_each(|stale| stale.lock().remember(question.clone(), &frame));
                Ok(frame)
            }
            Some(Change::OfOtherCluster(version)) => {
                Ok(other_cluster::metadata_response(&frame, version, self.broker).unwrap_or(frame))
            }
            Some(Change::Delay(delay)) => {
                self.proxy.hold(delay).await;
                Ok(frame)
            }
            Some(Change::Lose) => Err(io::ErrorKind::ConnectionReset.into()),
        }
    }
}
