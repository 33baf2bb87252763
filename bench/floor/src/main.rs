//! Prints a line for each way to do a piece of work: the work, the way and the CPU nanoseconds,
//! separated by tabs. Linux only.

use std::hint::black_box;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use graviola::aead::AesGcm;

/// A value of 100 B with its record header.
const RECORD: usize = 110;
const RECORDS_PER_BATCH: usize = 9_000;
const BATCH: usize = RECORD * RECORDS_PER_BATCH;
/// The default buffer.memory holds this number of batches.
const BUFFERS: usize = 32;
const BATCHES: usize = 8 * BUFFERS;

fn main() -> io::Result<()> {
    encode()?;
    receive()?;
    run_cipher()?;
    write_small_requests()
}

fn thread_cpu_ns() -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is a valid timespec.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) };
    time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
}

/// Prints this thread's CPU time for each record. `batch` gets the index of a buffer.
fn measure(
    work: &str,
    way: &str,
    mut batch: impl FnMut(usize) -> io::Result<()>,
) -> io::Result<()> {
    let before = thread_cpu_ns();
    (0..BATCHES).try_for_each(|number| batch(number % BUFFERS))?;
    println!(
        "{work}\t{way}\t{}",
        (thread_cpu_ns() - before) / (BATCHES * RECORDS_PER_BATCH) as f64
    );
    Ok(())
}

/// Connects to a thread that calls `peer` until the connection ends.
fn connect(peer: fn(&mut TcpStream, &mut [u8]) -> io::Result<()>) -> io::Result<TcpStream> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let stream = TcpStream::connect(listener.local_addr()?)?;
    stream.set_nodelay(true)?;
    let mut other_end = listener.accept()?.0;
    let mut buffer = vec![1; BATCH];
    thread::spawn(move || while peer(&mut other_end, &mut buffer).is_ok() {});
    Ok(stream)
}

fn encode() -> io::Result<()> {
    const WORK: &str = "produce a record";
    let mut buffers = vec![vec![1; BATCH]; BUFFERS];
    let value = [7; RECORD];
    let copy = |record: &mut [u8]| record.copy_from_slice(black_box(&value[..]));
    measure(WORK, "read the clock", |_| {
        (0..RECORDS_PER_BATCH).for_each(|_| _ = black_box(Instant::now()));
        Ok(())
    })?;
    measure(WORK, "copy, later the checksum of the batch", |at| {
        buffers[at].chunks_mut(RECORD).for_each(copy);
        black_box(crc32c::crc32c(&buffers[(at + BUFFERS / 2) % BUFFERS]));
        Ok(())
    })?;
    measure(WORK, "copy with the checksum of each record", |at| {
        black_box(buffers[at].chunks_mut(RECORD).fold(0, |crc, record| {
            copy(record);
            crc32c::crc32c_append(crc, black_box(&value))
        }));
        Ok(())
    })?;
    let mut socket = connect(TcpStream::read_exact)?;
    let mut request = vec![1; BATCH];
    measure(WORK, "write from the batch's buffer", |at| socket.write_all(&buffers[at]))?;
    measure(WORK, "write from a copy", |at| {
        request.copy_from_slice(&buffers[at]);
        socket.write_all(&request)
    })
}

fn receive() -> io::Result<()> {
    let mut socket = connect(|socket, bytes| socket.write_all(bytes))?;
    let mut ring = vec![vec![1; BATCH]; BUFFERS];
    measure("consume a record", "read into a ring of buffers", |at| {
        socket.read_exact(&mut ring[at])
    })?;
    measure("consume a record", "checksum", |at| {
        black_box(crc32c::crc32c(&ring[at]));
        Ok(())
    })
}

/// Kafka chooses AES-256. The records of TLS have 16 KiB, and are in the processor's cache.
fn run_cipher() -> io::Result<()> {
    const REPEATS: usize = 1_000;
    let cipher = AesGcm::new(&[7; 32]);
    let nonce = [0; 12];
    let header = [0; 5];
    let mut records = vec![([1; 16 << 10], [0; 16]); 16];
    let mut nanos = [0.0; 2];
    for _ in 0..REPEATS {
        let start = thread_cpu_ns();
        records.iter_mut().for_each(|(bytes, tag)| cipher.encrypt(&nonce, &header, bytes, tag));
        let middle = thread_cpu_ns();
        for (bytes, tag) in &mut records {
            cipher
                .decrypt(&nonce, &header, bytes, &tag[..])
                .map_err(|_| io::Error::other("a wrong tag"))?;
        }
        nanos = [nanos[0] + middle - start, nanos[1] + thread_cpu_ns() - middle];
    }
    for (way, nanos) in ["encrypt", "decrypt"].into_iter().zip(nanos) {
        println!("TLS, AES-GCM alone\t{way}\t{}", nanos / (REPEATS * records.len() * 16) as f64);
    }
    Ok(())
}

/// A caller wakes each millisecond and has a request of 20 records, as at 20,000 records/s.
fn write_small_requests() -> io::Result<()> {
    const WORK: &str = "produce a record at 20,000/s, without a response";
    const REQUESTS: usize = 500;
    const RECORDS: usize = 20;
    let socket = connect(TcpStream::read_exact)?;
    let write = move || (&socket).write_all(&[7; RECORDS * RECORD]);
    let paced = |send: &dyn Fn() -> io::Result<()>| {
        let before = thread_cpu_ns();
        for _ in 0..REQUESTS {
            thread::sleep(Duration::from_millis(1));
            send()?;
        }
        io::Result::Ok(thread_cpu_ns() - before)
    };
    println!("{WORK}\tthe caller writes\t{}", paced(&write)? / (REQUESTS * RECORDS) as f64);
    let (sender, requests) = mpsc::channel();
    let driver = thread::spawn(move || {
        requests.iter().take(REQUESTS).try_for_each(|()| write()).map(|()| thread_cpu_ns())
    });
    let both =
        paced(&|| sender.send(()).map_err(io::Error::other))? + driver.join().expect("no panic")?;
    println!("{WORK}\ta driver thread writes\t{}", both / (REQUESTS * RECORDS) as f64);
    Ok(())
}
