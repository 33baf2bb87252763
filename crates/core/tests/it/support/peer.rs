//! Simulated brokers: whether they can be reached, how they respond, and which requests they have
//! received.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use milena_core::network::ConnectionId;
use milena_core::time::Instant;
use milena_protocol::{
    ApiKey, Decoder, Message, Request, VersionRange, decode_request_head, encode_response,
};

use super::{FakeCluster, ms};

/// The result of a connection attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// It succeeds after the latency.
    Accepts,
    /// It is refused after the latency.
    Refuses,
    /// It gets no response, as from a dead host.
    BlackHole,
}

/// A simulated broker at one address.
#[derive(Clone, Debug)]
pub struct Broker {
    pub id: i32,
    pub reach: Reach,
    /// Whether open connections accept bytes, but send no responses.
    pub silent: bool,
    /// The delay of responses in addition to the latency.
    pub delay: Duration,
    /// The supported versions of ApiVersions.
    pub api_versions: VersionRange,
    /// The newest supported versions of other APIs. The default is the newest version of this
    /// crate.
    pub max_versions: BTreeMap<i16, i16>,
    /// The cluster that the broker belongs to, if it is not the test's cluster.
    pub other_cluster: Option<FakeCluster>,
}

impl Broker {
    fn new(id: i32) -> Self {
        Self {
            id,
            reach: Reach::Accepts,
            silent: false,
            delay: Duration::ZERO,
            api_versions: ApiKey::ApiVersions.stable_versions(),
            // Like Kafka without a plug-in for telemetry.
            max_versions: BTreeMap::from([(ApiKey::GetTelemetrySubscriptions as i16, -1)]),
            other_cluster: None,
        }
    }

    /// The versions in its ApiVersions response.
    pub fn versions(&self) -> Vec<(ApiKey, VersionRange)> {
        let range = |api: ApiKey| match self.max_versions.get(&(api as i16)) {
            Some(max) => VersionRange::new(api.stable_versions().min, *max),
            None => api.stable_versions(),
        };
        ApiKey::ALL
            .iter()
            .map(|api| (*api, range(*api)))
            .filter(|(_, range)| !range.is_empty())
            .collect()
    }
}

/// A request that a broker has received.
#[derive(Clone, Debug)]
pub struct PeerRequest {
    pub at: Instant,
    pub broker: i32,
    pub address: SocketAddr,
    pub connection: ConnectionId,
    pub api: ApiKey,
    pub version: i16,
    pub correlation_id: i32,
    pub client_id: Option<String>,
    pub body: Bytes,
}

impl PeerRequest {
    /// Decodes the request.
    pub fn decode<R: Request>(&self) -> R {
        assert_eq!(self.api, R::API_KEY);
        R::decode(&mut Decoder::new(self.body.clone()), self.version)
            .expect("the client sends valid requests")
    }

    /// Creates a response.
    pub fn respond<M: Message>(&self, response: &M) -> Reply {
        self.respond_in(self.version, response)
    }

    /// Creates a response in another version than the request.
    pub fn respond_in<M: Message>(&self, version: i16, response: &M) -> Reply {
        let frame = encode_response(self.api, version, self.correlation_id, response)
            .expect("a valid answer");
        Reply::Bytes(frame.to_bytes().slice(4..))
    }
}

/// The broker's reaction to a request.
#[derive(Clone, Debug)]
pub enum Reply {
    /// Responds with this frame (without length prefix).
    Bytes(Bytes),
    /// Reacts after this time.
    After(Duration, Box<Reply>),
    /// Never responds.
    Nothing,
    /// Closes the connection.
    Disconnect,
    /// Responds as without a script.
    AsUsual,
}

type Script = Box<dyn FnMut(&PeerRequest, &mut FakeCluster) -> Reply>;

/// The network with all brokers.
pub struct Peer {
    pub cluster: FakeCluster,
    pub brokers: BTreeMap<SocketAddr, Broker>,
    /// The time of a round trip.
    pub latency: Duration,
    /// The addresses of each host name, or an error of the DNS server. Other names do not exist.
    pub dns: BTreeMap<String, Result<Vec<IpAddr>, String>>,
    /// Whether the DNS server never responds.
    pub dns_silent: bool,
    /// All requests to all brokers in order, including ApiVersions.
    pub requests: Vec<PeerRequest>,
    pub connects: Vec<(Instant, SocketAddr)>,
    pub resolves: Vec<(Instant, String)>,
    pub closes: Vec<(Instant, SocketAddr)>,
    scripts: BTreeMap<i16, Script>,
    open: BTreeMap<ConnectionId, SocketAddr>,
    /// The connections whose packets are lost, as if a firewall had forgotten them.
    forgotten: BTreeSet<ConnectionId>,
    opening: BTreeSet<ConnectionId>,
}

impl Peer {
    /// Creates brokers 1 to `brokers` with the names `b1`, …, port 9092 and the addresses 10.0.0.1,
    /// ….
    pub fn new(brokers: i32) -> Self {
        let mut peer = Self {
            cluster: FakeCluster::new(brokers),
            brokers: BTreeMap::new(),
            latency: ms(1),
            dns: BTreeMap::new(),
            dns_silent: false,
            requests: Vec::new(),
            connects: Vec::new(),
            resolves: Vec::new(),
            closes: Vec::new(),
            scripts: BTreeMap::new(),
            open: BTreeMap::new(),
            forgotten: BTreeSet::new(),
            opening: BTreeSet::new(),
        };
        for id in 1..=brokers {
            peer.add_broker(id);
        }
        peer
    }

    /// The default address of a broker.
    pub fn address(id: i32) -> SocketAddr {
        let last = u8::try_from(id).expect("few brokers");
        SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, last)), 9092)
    }

    /// Adds a broker at its default name and address. It is not automatically part of the metadata.
    pub fn add_broker(&mut self, id: i32) {
        self.brokers.insert(Self::address(id), Broker::new(id));
        self.dns.insert(format!("b{id}"), Ok(vec![Self::address(id).ip()]));
    }

    /// Makes a broker available at another address too.
    pub fn add_address(&mut self, id: i32, address: SocketAddr) -> &mut Broker {
        self.brokers.entry(address).or_insert_with(|| Broker::new(id))
    }

    /// The broker at its default address.
    pub fn broker(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&Self::address(id)).expect("a broker of this id")
    }

    /// Sets the brokers' reaction to requests of this API. The script may also change the cluster.
    pub fn script(
        &mut self,
        api: ApiKey,
        script: impl FnMut(&PeerRequest, &mut FakeCluster) -> Reply + 'static,
    ) {
        self.scripts.insert(api as i16, Box::new(script));
    }

    /// The requests of an API so far.
    pub fn asked(&self, api: ApiKey) -> Vec<PeerRequest> {
        self.requests.iter().filter(|request| request.api == api).cloned().collect()
    }

    /// The number of requests of an API so far.
    pub fn count(&self, api: ApiKey) -> usize {
        self.requests.iter().filter(|request| request.api == api).count()
    }

    /// The times between the requests of an API.
    pub fn gaps(&self, api: ApiKey) -> Vec<Duration> {
        self.asked(api).windows(2).map(|pair| pair[1].at - pair[0].at).collect()
    }

    /// The times between connection attempts.
    pub fn connect_gaps(&self) -> Vec<Duration> {
        self.connects.windows(2).map(|pair| pair[1].0 - pair[0].0).collect()
    }

    /// The times between DNS lookups of a host.
    pub fn resolve_gaps(&self) -> Vec<Duration> {
        self.resolves.windows(2).map(|pair| pair[1].0 - pair[0].0).collect()
    }

    /// The number of sockets that are connecting to a dead host.
    pub fn opening(&self) -> usize {
        self.opening.len()
    }

    /// The open connections of a broker, oldest first.
    pub fn connections_of(&self, broker: i32) -> Vec<ConnectionId> {
        let of = |address: &SocketAddr| self.brokers.get(address).is_some_and(|b| b.id == broker);
        self.open
            .iter()
            .filter(|(_, address)| of(address))
            .map(|(connection, _)| *connection)
            .collect()
    }

    /// Drops all further packets on the current connections to a broker. New connections work.
    pub fn forget_connections_of(&mut self, broker: i32) {
        self.forgotten.extend(self.connections_of(broker));
    }

    /// Describes what the brokers received. Used in messages of failed tests.
    pub fn transcript(&self) -> String {
        let mut lines: Vec<(Instant, String)> = Vec::new();
        lines.extend(self.resolves.iter().map(|(at, host)| (*at, format!("resolve {host}"))));
        lines.extend(self.connects.iter().map(|(at, address)| (*at, format!("connect {address}"))));
        lines.extend(self.closes.iter().map(|(at, address)| (*at, format!("close {address}"))));
        let request =
            |r: &PeerRequest| (r.at, format!("{} v{} to {}", r.api.name(), r.version, r.broker));
        lines.extend(self.requests.iter().map(request));
        lines.sort();
        lines.iter().fold(String::new(), |mut transcript, (at, line)| {
            let _ = writeln!(transcript, "  {at:?} {line}");
            transcript
        })
    }

    pub(super) fn is_open(&self, connection: ConnectionId) -> bool {
        self.open.contains_key(&connection)
    }

    pub(super) fn forget(&mut self, connection: ConnectionId) {
        self.open.remove(&connection);
    }

    pub(super) fn close(&mut self, connection: ConnectionId, now: Instant) {
        self.opening.remove(&connection);
        if let Some(address) = self.open.remove(&connection) {
            self.closes.push((now, address));
        }
    }

    /// The DNS response and its delay. No delay means that there is no response.
    pub(super) fn resolve(
        &mut self,
        host: &str,
        port: u16,
        now: Instant,
    ) -> (Option<Duration>, Result<Vec<SocketAddr>, String>) {
        self.resolves.push((now, host.to_owned()));
        let literal = host.parse().map(|ip| Ok(vec![ip]));
        let found = literal.ok().or_else(|| self.dns.get(host).cloned());
        let found = found.unwrap_or_else(|| Err("no such host".to_owned()));
        let addresses =
            found.map(|ips| ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect());
        ((!self.dns_silent).then_some(Duration::ZERO), addresses)
    }

    pub(super) fn connect(
        &mut self,
        connection: ConnectionId,
        address: SocketAddr,
        now: Instant,
    ) -> Reach {
        self.connects.push((now, address));
        let reach = self.brokers.get(&address).map_or(Reach::BlackHole, |broker| broker.reach);
        match reach {
            Reach::Accepts => drop(self.open.insert(connection, address)),
            Reach::BlackHole => drop(self.opening.insert(connection)),
            Reach::Refuses => {}
        }
        reach
    }

    /// The reaction to a frame: a delay, and a response or the end of the connection.
    pub(super) fn receive(
        &mut self,
        connection: ConnectionId,
        frame: &Bytes,
        now: Instant,
    ) -> Vec<(Duration, Option<Bytes>)> {
        let Some(&address) = self.open.get(&connection) else { return Vec::new() };
        if self.forgotten.contains(&connection) {
            return Vec::new();
        }
        let Some(broker) = self.brokers.get(&address).cloned() else { return Vec::new() };
        let request = read(frame.slice(4..), connection, address, broker.id, now);
        self.requests.push(request.clone());
        if broker.silent {
            return Vec::new();
        }
        let scripted = self.scripts.get_mut(&(request.api as i16));
        let mut reply =
            scripted.map_or(Reply::AsUsual, |script| script(&request, &mut self.cluster));
        let mut delay = broker.delay;
        loop {
            reply = match reply {
                Reply::After(more, then) => {
                    delay += more;
                    *then
                }
                Reply::AsUsual => broker
                    .other_cluster
                    .as_ref()
                    .unwrap_or(&self.cluster)
                    .respond(&request, &broker),
                Reply::Bytes(frame) => return vec![(delay, Some(frame))],
                Reply::Nothing => return Vec::new(),
                Reply::Disconnect => {
                    self.open.remove(&connection);
                    return vec![(delay, None)];
                }
            };
        }
    }
}

fn read(
    frame: Bytes,
    connection: ConnectionId,
    address: SocketAddr,
    broker: i32,
    at: Instant,
) -> PeerRequest {
    let mut decoder = Decoder::new(frame);
    let head = decode_request_head(&mut decoder).expect("the client sends valid headers");
    let body = decoder.raw(decoder.remaining(), "body").expect("what remains");
    PeerRequest {
        at,
        broker,
        address,
        connection,
        api: head.api().expect("the client sends known APIs"),
        version: head.api_version,
        correlation_id: head.correlation_id,
        client_id: head.client_id,
        body,
    }
}
