//! [`ProxiedConnection`]: moves the requests and responses of one connection.

use std::io::{self, Read, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread;
use std::time::Instant;

use milena_protocol::ApiKey;

use super::network::{CHUNK_BYTES, Direction, Route, sleep_until};
use super::traffic::Exchange;
use super::{ProxyState, lock};

/// The most chunks of responses that are on their way to a client. With full chunks, this is a
/// window of 512 MiB.
const WINDOW_CHUNKS: usize = 4_096;

/// A connection has three threads. One passes the requests on. One reads the responses as soon as
/// the broker sends them, and the third writes each chunk of them when it is due, so that the delay
/// of the link does not limit its bandwidth.
///
/// When the client closes its side, the requests that it has sent still reach the broker, which
/// matters with acks=0. The connection then ends when the broker has handled them and closes its
/// side too.
pub(super) struct ProxiedConnection {
    proxy: Arc<ProxyState>,
    client: TcpStream,
    broker: TcpStream,
    route: Route,
}

/// A part of a response on its way to the client.
struct DelayedChunk {
    /// Can be longer than `length`, because it is reused.
    buffer: Vec<u8>,
    length: usize,
    due_at: Instant,
    /// The response that ends with this chunk, and its size.
    completes: Option<(Exchange, usize)>,
}

impl ProxiedConnection {
    pub(super) fn start(
        proxy: &Arc<ProxyState>,
        client: TcpStream,
        broker: SocketAddr,
        is_first_broker: bool,
    ) -> io::Result<Arc<Self>> {
        let route = Route::new(is_first_broker);
        let broker = TcpStream::connect(broker)?;
        client.set_nodelay(true)?;
        broker.set_nodelay(true)?;
        let connection = Arc::new(Self { proxy: Arc::clone(proxy), client, broker, route });
        let (sent_requests, unanswered_requests) = mpsc::channel();
        let (read_chunks, delayed_chunks) = mpsc::sync_channel(WINDOW_CHUNKS);
        let (written_buffers, spare_buffers) = mpsc::channel();

        let this = Arc::clone(&connection);
        thread::spawn(move || match this.pass_requests(&sent_requests) {
            Ok(()) => this.close(),
            Err(_) => _ = this.broker.shutdown(Shutdown::Write),
        });
        let this = Arc::clone(&connection);
        thread::spawn(move || {
            this.read_responses(&unanswered_requests, &read_chunks, &spare_buffers)
        });
        let this = Arc::clone(&connection);
        thread::spawn(move || {
            if this.write_responses(&delayed_chunks, &written_buffers).is_err() {
                // The client is gone. Discard the responses until the broker closes its side.
                delayed_chunks.iter().for_each(drop);
            }
            this.close();
        });
        Ok(connection)
    }

    /// Wakes all threads of the connection, so that they end.
    pub(super) fn close(&self) {
        self.proxy.network.close(&self.route);
        // An error means that the other end has closed the socket already.
        _ = self.client.shutdown(Shutdown::Both);
        _ = self.broker.shutdown(Shutdown::Both);
    }

    /// Returns `Ok` at a request that is too large, and an error when a side has closed the
    /// connection.
    fn pass_requests(&self, sent_requests: &Sender<Exchange>) -> io::Result<()> {
        let network = &self.proxy.network;
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            // The size, the API key with its version, and the correlation id.
            let head @ [size, api, correlation_id] = read_words(&self.client)?;
            let size = u32::from_be_bytes(size) as usize;
            if network.link().max_request_bytes.is_some_and(|limit| size > limit) {
                return Ok(());
            }
            let api_key = i16::from_be_bytes([api[0], api[1]]);
            let correlation_id = i32::from_be_bytes(correlation_id);
            _ = sent_requests
                .send(lock(&self.proxy.traffic).record_request(api_key, correlation_id));
            let mut frame = head.as_flattened().chain(&self.client);
            let mut rest = 4 + size;
            while rest > 0 {
                let chunk = &mut buffer[..rest.min(network.chunk_bytes(Direction::ToBroker))];
                frame.read_exact(chunk)?;
                network.carry(&self.route, Direction::ToBroker, chunk.len())?;
                (&self.broker).write_all(chunk)?;
                rest -= chunk.len();
            }
        }
    }

    /// Ends with an error when the broker has closed the connection.
    fn read_responses(
        &self,
        unanswered_requests: &Receiver<Exchange>,
        read_chunks: &SyncSender<DelayedChunk>,
        spare_buffers: &Receiver<Vec<u8>>,
    ) -> io::Result<()> {
        loop {
            let head @ [size, correlation_id] = read_words(&self.broker)?;
            let size = 4 + u32::from_be_bytes(size) as usize;
            // Responses come in the order of the requests, but a Produce request with acks=0 gets
            // none.
            let exchange = unanswered_requests
                .try_iter()
                .find(|exchange| exchange.correlation_id == i32::from_be_bytes(correlation_id))
                .ok_or_else(|| io::Error::other("a response without a request"))?;
            // The last chunk has all addresses of a response. For most responses it is the only
            // one. But a Fetch response can have tens of megabytes, which must not wait for each
            // other, and it names brokers only after its records (KIP-951).
            let last_length =
                if exchange.is_for(ApiKey::Fetch) { size.min(CHUNK_BYTES) } else { size };
            let mut frame = head.as_flattened().chain(&self.broker);
            let mut rest = size;
            while rest > 0 {
                let is_last = rest == last_length;
                let length = if is_last { rest } else { CHUNK_BYTES.min(rest - last_length) };
                let mut buffer = spare_buffers.try_recv().unwrap_or_default();
                buffer.resize(buffer.len().max(length), 0);
                frame.read_exact(&mut buffer[..length])?;
                if is_last {
                    self.proxy.address_map.replace_all(&mut buffer[..length]);
                }
                let due_at = Instant::now() + self.proxy.network.link().round_trip;
                let chunk = DelayedChunk {
                    buffer,
                    length,
                    due_at,
                    completes: is_last.then_some((exchange, size)),
                };
                read_chunks.send(chunk).map_err(io::Error::other)?;
                rest -= length;
            }
        }
    }

    /// Returns `Ok` after the broker's last response.
    fn write_responses(
        &self,
        delayed_chunks: &Receiver<DelayedChunk>,
        written_buffers: &Sender<Vec<u8>>,
    ) -> io::Result<()> {
        let network = &self.proxy.network;
        for DelayedChunk { buffer, length, due_at, completes } in delayed_chunks {
            sleep_until(due_at);
            let mut rest = &buffer[..length];
            while !rest.is_empty() {
                let piece;
                (piece, rest) =
                    rest.split_at(rest.len().min(network.chunk_bytes(Direction::ToClient)));
                network.carry(&self.route, Direction::ToClient, piece.len())?;
                // This comes before the write, because the client may send its next request at
                // once.
                if rest.is_empty()
                    && let Some((exchange, size)) = completes
                {
                    lock(&self.proxy.traffic).record_response(exchange, size);
                }
                (&self.client).write_all(piece)?;
            }
            _ = written_buffers.send(buffer);
        }
        Ok(())
    }
}

fn read_words<const COUNT: usize>(mut socket: &TcpStream) -> io::Result<[[u8; 4]; COUNT]> {
    let mut words = [[0; 4]; COUNT];
    socket.read_exact(words.as_flattened_mut())?;
    Ok(words)
}

/// The address of each broker and that of the proxy for it, as all responses encode them: the host,
/// and then the port in 32 bits.
///
/// The responses are searched instead of decoded, which works for all APIs and versions. So no
/// record may contain these bytes.
#[derive(Default)]
pub(super) struct AddressMap(Vec<(Vec<u8>, Vec<u8>)>);

impl AddressMap {
    /// Both hosts must have the same length.
    pub(super) fn add(&mut self, broker: (&str, u16), proxy: (&str, u16)) {
        let encode =
            |(host, port): (&str, u16)| [host.as_bytes(), &i32::from(port).to_be_bytes()].concat();
        self.0.push((encode(broker), encode(proxy)));
    }

    fn replace_all(&self, response: &mut [u8]) {
        for (broker, proxy) in &self.0 {
            let starts: Vec<usize> = memchr::memmem::find_iter(response, broker).collect();
            for start in starts {
                response[start..start + proxy.len()].copy_from_slice(proxy);
            }
        }
    }
}
