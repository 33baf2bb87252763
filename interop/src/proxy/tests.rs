//! The tests play both the client and the brokers, on real sockets.

use std::io::{Read as _, Write as _};
use std::time::Instant;

use milena_protocol::ApiKey;

use super::network::CHUNK_BYTES;
use super::*;

const TIMEOUT: Duration = Duration::from_secs(60);

struct Setup {
    proxy: Proxy,
    brokers: [TcpListener; 2],
}

impl Setup {
    fn new(link: Link) -> Self {
        let brokers = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let bootstrap =
            brokers.each_ref().map(|broker| broker.local_addr().unwrap().to_string()).join(",");
        Self { proxy: Proxy::start(&bootstrap, link, ListenOptions::default()).unwrap(), brokers }
    }

    fn connect_client(&self) -> TcpStream {
        let client = TcpStream::connect(self.proxy.address()).unwrap();
        client.set_read_timeout(Some(TIMEOUT)).unwrap();
        client
    }

    /// Returns the client's and the first broker's end of a connection that the proxy has in its
    /// list.
    fn connect(&self) -> (TcpStream, TcpStream) {
        let client = self.connect_client();
        let (broker, _) = self.brokers[0].accept().unwrap();
        broker.set_read_timeout(Some(TIMEOUT)).unwrap();
        wait_until(|| self.proxy.has_connections());
        (client, broker)
    }
}

fn wait_until(condition: impl Fn() -> bool) {
    let started_at = Instant::now();
    while !condition() {
        assert!(started_at.elapsed() < TIMEOUT, "the condition never held");
        thread::yield_now();
    }
}

fn frame(parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    [&u32::try_from(content.len()).unwrap().to_be_bytes()[..], &content].concat()
}

fn request(api: ApiKey, correlation_id: i32, body: &[u8]) -> Vec<u8> {
    frame(&[&(api as i16).to_be_bytes(), &[0, 0], &correlation_id.to_be_bytes(), body])
}

fn response(correlation_id: i32, body: &[u8]) -> Vec<u8> {
    frame(&[&correlation_id.to_be_bytes(), body])
}

/// Writes the bytes at one end, and returns what arrives at the other.
fn pass(mut from: &TcpStream, mut to: &TcpStream, bytes: &[u8]) -> Vec<u8> {
    let mut arrived = vec![0; bytes.len()];
    thread::scope(|scope| {
        scope.spawn(move || from.write_all(bytes).unwrap());
        to.read_exact(&mut arrived).unwrap();
    });
    arrived
}

/// Returns the bytes before the end of the connection, which may also be a reset.
fn read_until_closed(mut socket: &TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Err(error) = socket.read_to_end(&mut bytes) {
        assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
    }
    bytes
}

#[test]
fn responses_of_any_size_name_the_proxy_instead_of_each_broker() {
    let setup = Setup::new(Link::default());
    let (client, broker) = setup.connect();
    let encode = |address: &SocketAddr| {
        [&b"127.0.0.1"[..], &i32::from(address.port()).to_be_bytes()].concat()
    };
    let of_brokers: Vec<u8> =
        setup.brokers.iter().flat_map(|one| encode(&one.local_addr().unwrap())).collect();
    let of_proxy: Vec<u8> = setup.proxy.addresses.iter().flat_map(encode).collect();
    // With the third size, an address would lie across two chunks if they were counted from the
    // start of the response.
    for size in [0, 5_000, CHUNK_BYTES - 12, 3 * CHUNK_BYTES] {
        let filler = vec![7; size];
        for api in [ApiKey::Metadata, ApiKey::Fetch] {
            let body = |addresses: &[u8]| match api {
                ApiKey::Fetch => [&filler, addresses].concat(),
                _ => [addresses, &filler].concat(),
            };
            let sent = request(api, 1, &filler);
            assert!(pass(&client, &broker, &sent) == sent, "{api:?} {size}");
            let arrived = pass(&broker, &client, &response(1, &body(&of_brokers)));
            assert!(arrived == response(1, &body(&of_proxy)), "{api:?} {size}");
        }
    }
}

#[test]
fn responses_are_delayed_and_only_waiting_for_one_is_a_round_trip() {
    let link = Link { round_trip: Duration::from_millis(30), ..Link::default() };
    let setup = Setup::new(link);
    let started_at = Instant::now();
    let (client, broker) = setup.connect();
    pass(&client, &broker, &request(ApiKey::Metadata, 1, b""));
    pass(&broker, &client, &response(1, b""));
    // The Produce request has acks=0, so the next response is that of the Fetch request.
    pass(
        &client,
        &broker,
        &[request(ApiKey::Produce, 2, b""), request(ApiKey::Fetch, 3, b"")].concat(),
    );
    pass(&broker, &client, &response(3, &[0; 2_000]));
    let traffic = setup.proxy.traffic();
    let record = traffic.first_record.unwrap();
    assert_eq!((record.round_trips, traffic.first_ack.is_some()), (2, false));
    assert!(record.at >= started_at + 2 * link.round_trip);
    assert_eq!(setup.proxy.carried_bytes(), 3 * 12 + 2 * 8 + 2_000);
}

#[test]
fn requests_arrive_after_an_outage_although_the_client_has_closed() {
    let setup = Setup::new(Link { outage: Some(Outage::Silent), ..Link::default() });
    let (mut client, broker) = setup.connect();
    let sent = request(ApiKey::Produce, 1, b"record");
    client.write_all(&sent).unwrap();
    drop(client);
    wait_until(|| setup.proxy.traffic().first_transfer_at.is_some());
    assert_eq!(setup.proxy.carried_bytes(), 0);
    setup.proxy.set_link(Link::default());
    assert_eq!(read_until_closed(&broker), sent);
    assert!(setup.proxy.has_connections());
    drop(broker);
    wait_until(|| !setup.proxy.has_connections());
}

#[test]
fn closing_the_connections_discards_what_an_outage_holds_back() {
    let setup = Setup::new(Link { outage: Some(Outage::Silent), ..Link::default() });
    let (mut client, broker) = setup.connect();
    client.write_all(&request(ApiKey::Produce, 1, b"record")).unwrap();
    wait_until(|| setup.proxy.traffic().first_transfer_at.is_some());
    setup.proxy.close_connections();
    assert_eq!((read_until_closed(&client), read_until_closed(&broker)), (vec![], vec![]));
    wait_until(|| !setup.proxy.has_connections());
}

#[test]
fn request_above_the_limit_closes_its_connection() {
    let setup = Setup::new(Link { max_request_bytes: Some(100), ..Link::default() });
    let (mut client, broker) = setup.connect();
    let largest = request(ApiKey::Produce, 1, &[0; 92]);
    client.write_all(&[largest.clone(), request(ApiKey::Produce, 2, &[0; 93])].concat()).unwrap();
    assert_eq!((read_until_closed(&client), read_until_closed(&broker)), (vec![], largest));
}

#[test]
fn last_response_arrives_after_the_broker_has_closed() {
    let setup = Setup::new(Link { round_trip: Duration::from_millis(30), ..Link::default() });
    let (client, mut broker) = setup.connect();
    pass(&client, &broker, &request(ApiKey::Produce, 1, b""));
    broker.write_all(&response(1, b"ack")).unwrap();
    drop(broker);
    assert_eq!(read_until_closed(&client), response(1, b"ack"));
}

#[test]
fn refused_connection_does_not_reach_the_broker() {
    let setup = Setup::new(Link { outage: Some(Outage::Refused), ..Link::default() });
    assert_eq!(read_until_closed(&setup.connect_client()), b"");
    setup.brokers[0].set_nonblocking(true).unwrap();
    assert_eq!(setup.brokers[0].accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);
}
