//! [`Sockets`]: the connections of a process.
//!
//! A connection has two buffers, as in an operating system. A task of the machine moves frames between them and the network, also while
//! the process is frozen and after it has closed the connection.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use milena::simulation::Socket;
use milena_core::network::ConnectionId;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::memory::Charged;
use crate::network::{MachineId, SimStream};
use crate::sim::{Sim, broker_named};
use crate::witness::Witness;

/// The size of a socket's buffer for written bytes.
const SEND_BUFFER: usize = 64 << 10;

/// The connections of a process.
pub(super) struct Sockets {
    sim: Arc<Sim>,
    machine: MachineId,
    witness: Mutex<Witness>,
    opened: Mutex<Vec<Weak<Mutex<Buffers>>>>,
}

#[derive(Default)]
struct Buffers {
    unsent: BytesMut,
    unread: VecDeque<Bytes>,
    /// Whether the process has closed the connection.
    is_closed: bool,
    /// How the other side has ended the connection.
    end: Option<Result<(), io::ErrorKind>>,
    process: Option<Waker>,
    machine: Option<Waker>,
}

impl Sockets {
    pub(super) fn new(sim: &Arc<Sim>, id: u32) -> Arc<Self> {
        let witness = Mutex::new(Witness::new(Arc::clone(sim), id));
        Arc::new(Self {
            sim: Arc::clone(sim),
            machine: MachineId::Client(id),
            witness,
            opened: Mutex::default(),
        })
    }

    pub(super) async fn connect(self: Arc<Self>, address: SocketAddr) -> io::Result<Box<dyn Socket>> {
        let broker = broker_named(&address.ip().to_string()).ok_or(io::ErrorKind::HostUnreachable)?;
        let stream =
            self.sim.network.connect(self.machine, MachineId::Broker(broker), address.port()).await?;
        let _uncharged = Charged::to_nobody();
        let buffers = Arc::<Mutex<Buffers>>::default();
        let id = {
            let mut opened = self.opened.lock();
            opened.push(Arc::downgrade(&buffers));
            ConnectionId(opened.len() as u64)
        };
        self.witness.lock().connect(id, broker);
        tokio::spawn(carry(Arc::clone(&buffers), stream));
        Ok(Box::new(ClientSocket {
            sockets: self,
            id,
            buffers,
            written: BytesMut::new(),
            read: BytesMut::new(),
        }))
    }

    pub(super) fn close_all(&self) {
        for buffers in self.opened.lock().iter().filter_map(Weak::upgrade) {
            buffers.lock().close();
        }
    }
}

impl Buffers {
    fn close(&mut self) {
        self.is_closed = true;
        wake(&mut self.machine);
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

/// Moves the frames of a connection until one side has closed it.
async fn carry(buffers: Arc<Mutex<Buffers>>, mut stream: SimStream) {
    let out = stream.clone();
    let requests = async {
        while let Some(bytes) = poll_fn(|context| poll_unsent(&buffers, context)).await {
            if out.send(bytes).is_err() {
                // The reader gets the reason.
                std::future::pending::<()>().await;
            }
        }
        Ok(())
    };
    let responses = async {
        while let Some(frame) = stream.frame().await.map_err(|error| error.kind())? {
            let mut buffers = buffers.lock();
            buffers.unread.extend([Bytes::copy_from_slice(&(frame.len() as u32).to_be_bytes()), frame]);
            wake(&mut buffers.process);
        }
        Ok(())
    };
    let end = tokio::select! {
        biased;
        end = requests => end,
        end = responses => end,
    };
    let mut buffers = buffers.lock();
    buffers.end = Some(end);
    wake(&mut buffers.process);
}

fn poll_unsent(buffers: &Mutex<Buffers>, context: &Context<'_>) -> Poll<Option<Bytes>> {
    let mut buffers = buffers.lock();
    if !buffers.unsent.is_empty() {
        wake(&mut buffers.process);
        return Poll::Ready(Some(buffers.unsent.split().freeze()));
    }
    buffers.machine = Some(context.waker().clone());
    if buffers.is_closed { Poll::Ready(None) } else { Poll::Pending }
}

/// Takes the first frame from `bytes`, with its length prefix, if it is complete.
fn split_frame(bytes: &mut BytesMut) -> Option<Bytes> {
    let length = 4 + u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    (bytes.len() >= length).then(|| bytes.split_to(length).freeze())
}

/// The process's end of a connection.
struct ClientSocket {
    sockets: Arc<Sockets>,
    id: ConnectionId,
    buffers: Arc<Mutex<Buffers>>,
    /// The incomplete frames that the witness has not seen yet.
    written: BytesMut,
    read: BytesMut,
}

impl Socket for ClientSocket {
    fn unsent_bytes(&self) -> u64 {
        self.buffers.lock().unsent.len() as u64
    }
}

impl Drop for ClientSocket {
    fn drop(&mut self) {
        self.buffers.lock().close();
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        target: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, _uncharged) = (self.get_mut(), Charged::to_nobody());
        let mut buffers = this.buffers.lock();
        if buffers.unread.is_empty() {
            buffers.process = Some(context.waker().clone());
            return buffers.end.map_or(Poll::Pending, |end| Poll::Ready(end.map_err(io::Error::from)));
        }
        while target.remaining() > 0
            && let Some(mut bytes) = buffers.unread.pop_front()
        {
            let part = bytes.split_to(bytes.len().min(target.remaining()));
            target.put_slice(&part);
            this.read.extend_from_slice(&part);
            if !bytes.is_empty() {
                buffers.unread.push_front(bytes);
            }
        }
        while let Some(frame) = split_frame(&mut this.read) {
            this.sockets.witness.lock().receive(&this.id, &frame.slice(4..));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let (this, _uncharged) = (self.get_mut(), Charged::to_nobody());
        let mut buffers = this.buffers.lock();
        if matches!(buffers.end, Some(Err(_))) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let bytes = &bytes[..bytes.len().min(SEND_BUFFER - buffers.unsent.len())];
        if buffers.unsent.len() == SEND_BUFFER {
            buffers.process = Some(context.waker().clone());
            return Poll::Pending;
        }
        buffers.unsent.extend_from_slice(bytes);
        wake(&mut buffers.machine);
        this.written.extend_from_slice(bytes);
        while let Some(frame) = split_frame(&mut this.written) {
            this.sockets.witness.lock().send(this.id, &frame);
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
