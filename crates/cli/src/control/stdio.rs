//! `milena broker --stdio`: the control protocol on standard input and output.

use std::io::{self, Read as _, Write as _};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::executor::Executor;
use super::session::{self, InputEnd};
use crate::output;

const BUFFER_BYTES: usize = 64 << 10;
/// The time for the last responses after the end of the input. A request can hang in a fault, and
/// the output may have no reader.
const LAST_RESPONSES_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves requests until standard input ends, or standard output is closed.
///
/// # Errors
/// The system has no thread left.
pub(crate) async fn serve_stdio(executor: Arc<Executor>) -> io::Result<()> {
    let (input, input_ended) = copy_in_thread("milena-stdin", read_stdin)?;
    let (output, output_ended) = copy_in_thread("milena-stdout", write_stdout)?;

    let serve = async {
        // An error means that the output is closed. That ends the cluster like the end of the
        // input.
        let _ = session::serve(executor, input, output, InputEnd::EndsCluster).await;
        let _ = output_ended.await;
    };
    let give_up = async {
        let _ = input_ended.await;
        tokio::time::sleep(LAST_RESPONSES_TIMEOUT).await;
    };

    tokio::select! {
        () = serve => {}
        () = give_up => {}
    }
    Ok(())
}

/// Runs `copy` on a thread of its own, because the standard streams have only blocking I/O. Returns
/// a pipe to the thread, and a channel that closes when the thread ends.
fn copy_in_thread(
    name: &str,
    copy: fn(&Handle, DuplexStream) -> io::Result<()>,
) -> io::Result<(DuplexStream, oneshot::Receiver<()>)> {
    let (near, far) = duplex(BUFFER_BYTES);
    let (running, ended) = oneshot::channel();
    let runtime = Handle::current();

    thread::Builder::new().name(name.to_owned()).spawn(move || {
        // Ignore the error: the session notices that its pipe has closed.
        let _ = copy(&runtime, far);
        drop(running);
    })?;
    Ok((near, ended))
}

fn read_stdin(runtime: &Handle, mut pipe: DuplexStream) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match io::stdin().read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(length) => runtime.block_on(pipe.write_all(&buffer[..length]))?,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

fn write_stdout(runtime: &Handle, mut pipe: DuplexStream) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut out = output::stdout();
    loop {
        let length = runtime.block_on(pipe.read(&mut buffer))?;
        if length == 0 {
            return Ok(());
        }
        out.write_all(&buffer[..length])?;
        out.flush()?;
    }
}
