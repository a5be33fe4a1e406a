//! Decides what signals do to a node: they stop it in order, or they are ignored.
//!
//! The default action of these signals ends a process at once, with the frames that it has in hand.
//! Process 1 of a container has no default actions, so there a signal without a handler is lost.
//! The handlers have a thread of their own, because a start can block for minutes.
//!
//! Source: signal(7), pid_namespaces(7).

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;

/// The signals that stop a node. LXC stops a container with SIGPWR.
const STOPPING: [Signal; 4] = [Signal::TERM, Signal::INT, Signal::QUIT, Signal::POWER];
/// The signals that a node ignores. Closed terminals, log rotation and hooks for certificates send
/// the first three.
const IGNORED: [(Signal, &str); 7] = [
    (Signal::HUP, "SIGHUP"),
    (Signal::USR1, "SIGUSR1"),
    (Signal::USR2, "SIGUSR2"),
    (Signal::ALARM, "SIGALRM"),
    (Signal::VTALARM, "SIGVTALRM"),
    (Signal::PROF, "SIGPROF"),
    (Signal::IO, "SIGIO"),
];
/// Signals that arrive within this interval are treated as one, because the `timeout` command sends
/// each signal twice.
const ONE_SIGNAL: Duration = Duration::from_millis(100);

/// The requests to stop the node of this process.
#[derive(Debug)]
pub struct Signals {
    is_deferred: AtomicBool,
    /// One permit for each request.
    requests: Semaphore,
}

impl Signals {
    /// Installs the handlers. Until a node is about to start, a stopping signal ends the process at
    /// once and with success: nothing is accepted yet, and the files survive any interruption.
    pub fn install() -> io::Result<Arc<Self>> {
        let signals = Arc::new(Self { is_deferred: false.into(), requests: Semaphore::new(0) });
        let (shared, mut last) = (Arc::clone(&signals), None::<Instant>);
        let all = STOPPING.into_iter().chain(IGNORED.map(|(signal, _)| signal));
        handle(all, move |signal| {
            if let Some((_, name)) = IGNORED.iter().find(|(ignored, _)| *ignored == signal) {
                tracing::info!(
                    signal = name,
                    "signal ignored: settings are read at the start only"
                );
            } else if !shared.is_deferred.load(Ordering::SeqCst) {
                std::process::exit(0);
            } else if last.is_none_or(|last| last.elapsed() >= ONE_SIGNAL) {
                last = Some(Instant::now());
                shared.requests.add_permits(1);
            }
        })?;
        Ok(signals)
    }

    /// From now on, a stopping signal only completes [`Self::stop_requested`].
    pub(crate) fn defer(&self) {
        self.is_deferred.store(true, Ordering::SeqCst);
    }

    /// Waits for the next request to stop, which may have arrived before the call. Cancel-safe.
    pub(crate) async fn stop_requested(&self) {
        self.requests.acquire().await.expect("the semaphore is never closed").forget();
    }
}

/// Lets the stopping signals end a command like `tern watch` if it runs as process 1. The exit
/// status is the one that a shell reports for a process that a signal has ended.
pub fn end_if_process_1() -> io::Result<()> {
    if !rustix::process::getpid().is_init() {
        return Ok(());
    }
    handle(STOPPING, |signal| std::process::exit(128 + signal.as_raw()))
}

/// Calls `act` in a new thread for each of `signals` that arrives after this function has returned.
fn handle(
    signals: impl IntoIterator<Item = Signal>,
    mut act: impl FnMut(Signal) + Send + 'static,
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let (sender, mut arrived) = tokio::sync::mpsc::channel(1);
    for one in signals {
        let _context = runtime.enter();
        let (mut stream, sender) = (signal(SignalKind::from_raw(one.as_raw()))?, sender.clone());
        runtime.spawn(async move {
            while stream.recv().await.is_some() && sender.send(one).await.is_ok() {}
        });
    }
    let run = async move {
        while let Some(signal) = arrived.recv().await {
            act(signal);
        }
    };
    std::thread::Builder::new().name("signals".into()).spawn(move || runtime.block_on(run))?;
    Ok(())
}
