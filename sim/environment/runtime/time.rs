//! Timers that follow the simulated clock of a node. A task uses the clock of the node
//! to which it belongs.
//!
//! madsim's own `Sleep` lasts at least a millisecond, and registers an additional timer each time
//! it is polled. This module's [`Sleep`] registers only one madsim timer, however often it is
//! polled. A [`Sleep`] has nanosecond resolution and a minimum duration of one microsecond. Without
//! the minimum, a loop whose deadline is always in the past would prevent virtual time from
//! advancing.
//!
//! When the underlying madsim timer fires, `Sleep` checks whether the node's clock has reached the
//! deadline. If the node's clock has slowed down or was frozen in the meantime, the timer is
//! rearmed for the remaining time.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use madsim::task::NodeId;
use madsim::time::TimeHandle;

use crate::clocks::{Clocks, virtual_now};

/// Shortest duration of a sleep.
const SLEEP_MIN: Duration = Duration::from_micros(1);

/// A future that completes when a node's clock reaches a deadline.
#[derive(Debug)]
#[must_use = "a timer does nothing unless awaited"]
pub struct Sleep {
    inner: madsim::time::Sleep,
    /// Wakes the task that waits for this timer.
    armed: Option<Waker>,
    /// The node whose clock this timer follows, and the timer's deadline on that clock. This field
    /// is `None` if the timer uses the simulator's global clock instead of a node's clock.
    local: Option<(NodeId, Duration)>,
}

impl Sleep {
    /// Sleeps until the given node's monotonic clock reaches the given time. The calling task can
    /// belong to any node.
    pub fn until_on(node: NodeId, local: Duration) -> Self {
        let at = Clocks::current().virtual_at(node, local);
        Self { local: Some((node, local)), ..Self::until_virtual(at) }
    }

    fn until_virtual(at: Duration) -> Self {
        let time = TimeHandle::current();
        let now = time.elapsed();
        let wait = at.saturating_sub(now).max(SLEEP_MIN);
        let mut inner = time.sleep(wait);
        Pin::new(&mut inner).reset(time.now_instant() + wait);
        Self { inner, armed: None, local: None }
    }

    /// Returns whether the deadline is reached. If the timer has fired before the node's clock has
    /// reached the deadline, this function rearms the timer.
    fn is_over(&mut self) -> bool {
        if !self.inner.is_elapsed() {
            return false;
        }
        let Some((node, local)) = self.local else { return true };
        if Clocks::current().monotonic(node) >= local {
            return true;
        }
        *self = Self::until_on(node, local);
        false
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.is_over() {
            return Poll::Ready(());
        }
        if self.armed.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            return Poll::Pending;
        }
        self.armed = Some(cx.waker().clone());
        Pin::new(&mut self.inner).poll(cx)
    }
}

/// Sleeps for a duration of virtual time, independently of any node's clock. Only the simulator
/// itself uses this function, never a node.
pub fn sleep_virtual(duration: Duration) -> Sleep {
    Sleep::until_virtual(virtual_now() + duration)
}

/// Sleeps until the virtual time `at`, counted from the start of the run.
pub fn sleep_virtual_until(at: Duration) -> Sleep {
    Sleep::until_virtual(at)
}

#[cfg(test)]
mod tests {
    use host::env::runtime::Moment;
    use openraft_rt::{AsyncRuntime as _, Instant as _};

    use super::*;
    use crate::runtime::{Runtime, new_runtime};

    #[test]
    fn a_sleep_is_exact_below_a_millisecond_and_never_zero() {
        new_runtime(1).block_on(async {
            let start = virtual_now();
            sleep_virtual(Duration::from_micros(10)).await;
            let slept = virtual_now() - start;
            assert!((10..12).contains(&slept.as_micros()), "{slept:?}");
            let start = virtual_now();
            sleep_virtual_until(Duration::ZERO).await;
            assert!(virtual_now() - start >= SLEEP_MIN);
        });
    }

    #[test]
    fn a_node_whose_clock_is_fast_wakes_early() {
        new_runtime(1).block_on(async {
            let node = madsim::runtime::Handle::current().create_node().build();
            Clocks::current().drift(node.id(), 100_000);
            let task = node.spawn(async {
                let start = Moment::now();
                Runtime::sleep(Duration::from_secs(11)).await;
                Moment::now() - start
            });
            let local = task.await.unwrap();
            assert!(local >= Duration::from_secs(11));
            let virtual_ms = virtual_now().as_millis();
            assert!((9_999..10_005).contains(&virtual_ms), "{virtual_ms}");
        });
    }

    #[test]
    fn a_timer_waits_for_a_clock_that_has_stood_still_or_become_slower() {
        new_runtime(1).block_on(async {
            let node = madsim::runtime::Handle::current().create_node().build();
            let (clocks, id) = (Clocks::current(), node.id());
            let sleeping = |secs: u64| {
                node.spawn(async move {
                    Runtime::sleep(Duration::from_secs(secs)).await;
                    virtual_now()
                })
            };
            let task = sleeping(10);
            sleep_virtual(Duration::from_secs(4)).await;
            clocks.freeze(id);
            sleep_virtual(Duration::from_secs(100)).await;
            clocks.thaw(id);
            let woken = task.await.unwrap();
            assert!((110_000..110_010).contains(&woken.as_millis()), "{woken:?}");
            let task = sleeping(10);
            sleep_virtual(Duration::from_secs(5)).await;
            clocks.drift(id, -500_000);
            let woken = task.await.unwrap();
            assert!((125_000..125_010).contains(&woken.as_millis()), "{woken:?}");
            // Freeze the node's clock, and then spawn a task that sleeps. The sleeping task must
            // not wake up until the clock is running again.
            clocks.freeze(id);
            let task = sleeping(5);
            sleep_virtual(Duration::from_secs(20)).await;
            clocks.thaw(id);
            let woken = task.await.unwrap();
            assert!((155_000..155_510).contains(&woken.as_millis()), "{woken:?}");
        });
    }
}
