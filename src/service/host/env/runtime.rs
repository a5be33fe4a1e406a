//! Defines short aliases for the channels, tasks and timers that openraft's `AsyncRuntime`
//! provides.
//!
//! Code that must also run in the simulator uses this module instead of using tokio or madsim
//! directly. Code that runs in the simulator must not use `select!`, because `select!` can poll its
//! futures in random order. `R::select2` and similar functions poll the futures in argument order.

pub use openraft_rt::{
    AsyncRuntime, Instant, Mpsc, MpscReceiver, MpscSender, Mutex, Oneshot, OneshotSender, Select2,
    Select3, Select4, TryRecvError, Watch, WatchReceiver, WatchSender,
};

/// The sending half of a bounded MPSC channel.
pub type Tx<R, T> = <<R as AsyncRuntime>::Mpsc as Mpsc>::Sender<T>;
/// The receiving half of a bounded MPSC channel.
pub type Rx<R, T> = <<R as AsyncRuntime>::Mpsc as Mpsc>::Receiver<T>;
/// The sending half of a oneshot channel.
pub type OnceTx<R, T> = <<R as AsyncRuntime>::Oneshot as Oneshot>::Sender<T>;
/// The receiving half of a oneshot channel.
pub type OnceRx<R, T> = <<R as AsyncRuntime>::Oneshot as Oneshot>::Receiver<T>;
/// The sending half of a watch channel.
pub type WatchTx<R, T> = <<R as AsyncRuntime>::Watch as Watch>::Sender<T>;
/// The receiving half of a watch channel.
pub type WatchRx<R, T> = <<R as AsyncRuntime>::Watch as Watch>::Receiver<T>;

/// Creates a bounded MPSC channel that buffers at most `bound` items.
pub fn queue<R: AsyncRuntime, T: Send>(bound: usize) -> (Tx<R, T>, Rx<R, T>) {
    <R::Mpsc as Mpsc>::channel(bound)
}

/// Creates a oneshot channel, which carries a single value.
pub fn once<R: AsyncRuntime, T: Send>() -> (OnceTx<R, T>, OnceRx<R, T>) {
    <R::Oneshot as Oneshot>::channel()
}

/// Creates a watch channel, which retains only the most recently sent value.
pub fn watched<R: AsyncRuntime, T: Send + Sync>(initial: T) -> (WatchTx<R, T>, WatchRx<R, T>) {
    <R::Watch as Watch>::channel(initial)
}

/// Spawns a detached task. The task is responsible for exiting when its input channels are closed.
pub(crate) fn detach<R: AsyncRuntime>(task: impl Future<Output = ()> + Send + 'static) {
    drop(R::spawn(task));
}
