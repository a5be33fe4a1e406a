//! Simulates the clocks of each node, with offsets, drifts and jumps. All simulated clocks are
//! derived from the simulator's global clock, whose time is called "virtual time".
//!
//! The monotonic clock of a simulated node restarts at each boot, runs at its own rate and never
//! jumps. The wall clock of a node is its monotonic clock plus an offset, which simulated faults
//! can change. A node expresses its deadlines in terms of its own monotonic clock.
//! [`Clocks::virtual_at`] converts a node's deadline to virtual time. The conversion assumes that
//! the node's clock keeps running at its current rate. A timer never fires before the node's clock
//! reaches the deadline, even if the clock changes while the timer is pending. If a node's clock
//! speeds up while a timer is pending, the timer is not rescheduled, so it fires late according to
//! that clock.
//!
//! A simulated fault can freeze a node's monotonic clock and wall clock, as happens when a virtual
//! machine is suspended. After a freeze, the node's wall clock lags by the duration of the freeze.
//! The caller must pause the node's tasks while the node's clocks are frozen.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clock::WallTime;
use madsim::plugin::{Simulator, simulator};
use madsim::rand::GlobalRng;
use madsim::task::NodeId;
use madsim::time::TimeHandle;

/// Simulated UTC time at the start of each run: 2026-11-20T00:00:00Z.
pub const EPOCH_UNIX_SECS: i64 = 1_795_132_800;

/// The value of a node's monotonic clock at boot. The initial value is nonzero so that a running
/// node never reads a time of zero.
const BOOT_ORIGIN: Duration = Duration::from_secs(1);

/// Largest drift of a simulated clock, in parts per million. This limit is far above the drift of a
/// real quartz clock. Even with the largest drift, a simulated clock still moves forwards.
pub const DRIFT_PPM_MAX: i32 = 500_000;

/// A fault can freeze a node's clock. While the clock is frozen, the node's timers check it at this
/// interval. The interval is measured on the simulator's own clock, which never freezes.
const FROZEN_LOOK: Duration = Duration::from_millis(500);

/// Returns the virtual time since the start of the run.
pub fn virtual_now() -> Duration {
    TimeHandle::current().elapsed()
}

#[derive(Clone, Copy, Debug)]
struct NodeClock {
    /// The virtual time from which the node's clock readings are calculated. This reference time is
    /// updated whenever the node boots or its clock changes speed.
    since: Duration,
    /// The reading of the node's monotonic clock at the moment recorded in the `since` field.
    monotonic: Duration,
    /// Virtual time of the node's last boot. A boot does not restart the wall clock. The node's
    /// wall clock reading is the sum of the boot time, the uptime and `offset_micros`.
    boot: Duration,
    /// Drift of the node's monotonic clock and wall clock, in parts per million.
    drift_ppm: i32,
    /// How far the wall clock is ahead of the simulated UTC, in microseconds. Any clock drift since
    /// the node's last boot is not included in `offset_micros`.
    offset_micros: i64,
    /// Whether the node's monotonic clock and wall clock are frozen.
    frozen: bool,
}

impl NodeClock {
    fn booted(at: Duration) -> Self {
        Self {
            since: at,
            monotonic: BOOT_ORIGIN,
            boot: at,
            drift_ppm: 0,
            offset_micros: 0,
            frozen: false,
        }
    }

    /// Returns a copy of this clock that calculates its readings from a new starting point, `at`.
    /// The returned clock shows the same time as the original.
    fn reckoned(self, at: Duration) -> Self {
        Self { since: at, monotonic: self.local(at), ..self }
    }

    /// Returns how many nanoseconds the clock advances in a millisecond of virtual time.
    fn rate(&self) -> u128 {
        u128::try_from(1_000_000 + i64::from(self.drift_ppm)).expect("drift is limited")
    }

    fn local(&self, at: Duration) -> Duration {
        if self.frozen {
            return self.monotonic;
        }
        let elapsed = at.saturating_sub(self.since).as_nanos() * self.rate() / 1_000_000;
        self.monotonic + nanos(elapsed)
    }

    fn virtual_at(&self, local: Duration) -> Duration {
        let ahead = local.saturating_sub(self.monotonic).as_nanos() * 1_000_000;
        // Round up, because a timer must never fire before the node's clock reaches the deadline.
        self.since + nanos(ahead.div_ceil(self.rate()))
    }

    fn wall(&self, at: Duration) -> WallTime {
        let local = self.local(at).saturating_sub(BOOT_ORIGIN);
        let world = WallTime::from_unix_secs(EPOCH_UNIX_SECS).saturating_add(self.boot + local);
        WallTime::from_unix_micros(world.unix_micros().saturating_add(self.offset_micros))
    }
}

fn nanos(nanos: u128) -> Duration {
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

/// The simulated clocks of all nodes. When a node is killed, madsim notifies this plugin, which
/// resets the node's monotonic clock for the next boot.
#[derive(Debug)]
pub struct Clocks {
    time: WorldTime,
    nodes: Mutex<BTreeMap<NodeId, NodeClock>>,
}

/// The virtual time of the run. This wrapper implements `Debug`, because madsim's [`TimeHandle`]
/// does not.
#[derive(Clone)]
struct WorldTime(TimeHandle);

impl std::fmt::Debug for WorldTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.0.elapsed())
    }
}

impl Simulator for Clocks {
    fn new(_: &GlobalRng, time: &TimeHandle, _: &madsim::Config) -> Self {
        Self { time: WorldTime(time.clone()), nodes: Mutex::default() }
    }

    fn reset_node(&self, id: NodeId) {
        let at = self.now();
        self.with(id, |clock| {
            let fresh = NodeClock::booted(at);
            *clock = NodeClock {
                drift_ppm: clock.drift_ppm,
                // A reboot must not make the wall clock jump. The new `offset_micros` therefore
                // includes the drift that has accumulated since the previous boot.
                offset_micros: clock.wall(at).unix_micros() - fresh.wall(at).unix_micros(),
                ..fresh
            };
        });
    }
}

impl Clocks {
    /// Returns the simulated clocks of the running simulation.
    pub fn current() -> Arc<Self> {
        simulator()
    }

    fn now(&self) -> Duration {
        self.time.0.elapsed()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, NodeClock>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with<T>(&self, id: NodeId, f: impl FnOnce(&mut NodeClock) -> T) -> T {
        f(self.lock().entry(id).or_insert_with(|| NodeClock::booted(Duration::ZERO)))
    }

    /// Reads the node's monotonic clock. The monotonic clock restarts at each boot of the node.
    pub fn monotonic(&self, id: NodeId) -> Duration {
        let at = self.now();
        self.with(id, |clock| clock.local(at))
    }

    /// Reads the node's wall clock.
    pub fn wall(&self, id: NodeId) -> WallTime {
        let at = self.now();
        self.with(id, |clock| clock.wall(at))
    }

    /// Returns the virtual time at which the node's monotonic clock will reach `local`. If the
    /// node's clock is frozen, there is no way to predict when it will reach a future time. The
    /// method then returns the time at which the caller should try again.
    pub fn virtual_at(&self, id: NodeId, local: Duration) -> Duration {
        let at = self.now();
        self.with(id, |clock| match clock.frozen && clock.monotonic < local {
            true => at + FROZEN_LOOK,
            false => clock.virtual_at(local),
        })
    }

    /// Moves the node's wall clock forwards or back by `micros` microseconds. The node's monotonic
    /// clock does not change.
    pub fn jump(&self, id: NodeId, micros: i64) {
        self.with(id, |clock| clock.offset_micros = clock.offset_micros.saturating_add(micros));
    }

    /// Changes the rate of a node's monotonic clock and wall clock from now on.
    ///
    /// * `drift_ppm`: the drift in parts per million, at most [`DRIFT_PPM_MAX`] in either
    ///   direction. A positive drift makes the clocks fast.
    pub fn drift(&self, id: NodeId, drift_ppm: i32) {
        assert!(drift_ppm.abs() <= DRIFT_PPM_MAX, "the scenario's parser limits the drift");
        let at = self.now();
        self.with(id, |clock| *clock = NodeClock { drift_ppm, ..clock.reckoned(at) });
    }

    /// Freezes a node's monotonic clock and wall clock until [`Self::thaw`] is called or the node
    /// reboots.
    pub fn freeze(&self, id: NodeId) {
        let at = self.now();
        self.with(id, |clock| *clock = NodeClock { frozen: true, ..clock.reckoned(at) });
    }

    /// Unfreezes a node's clocks, which resume from the values at which they stopped. The wall
    /// clock lags by however long it was frozen, until [`Self::jump`] corrects it.
    pub fn thaw(&self, id: NodeId) {
        let at = self.now();
        self.with(id, |clock| *clock = NodeClock { frozen: false, ..clock.reckoned(at) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn drift_moves_both_clocks_and_deadlines_find_their_virtual_moment() {
        let fast = NodeClock { drift_ppm: 100, ..NodeClock::booted(Duration::ZERO) };
        assert_eq!(fast.local(HOUR), BOOT_ORIGIN + HOUR + Duration::from_millis(360));
        let deadline = BOOT_ORIGIN + Duration::from_secs(10);
        let fires = fast.virtual_at(deadline);
        assert!(fires < Duration::from_secs(10));
        assert!(fast.local(fires) >= deadline, "never before the node's own clock shows it");
    }

    #[test]
    fn a_jump_moves_the_wall_clock_alone() {
        let mut clock = NodeClock::booted(Duration::ZERO);
        assert_eq!(clock.wall(Duration::ZERO).to_string(), "2026-11-20T00:00:00Z");
        clock.offset_micros = -3_600_000_000;
        assert_eq!(clock.wall(HOUR).to_string(), "2026-11-20T00:00:00Z");
        assert_eq!(clock.local(HOUR), BOOT_ORIGIN + HOUR);
    }

    #[test]
    fn frozen_clocks_stand_still_and_go_on_behind_the_world() {
        let runtime = madsim::runtime::Runtime::with_seed_and_config(1, Default::default());
        runtime.add_simulator::<Clocks>();
        runtime.block_on(async {
            let clocks = Clocks::current();
            let handle = madsim::runtime::Handle::current();
            let [node, other] = [(), ()].map(|()| handle.create_node().build().id());
            let read = || (clocks.monotonic(node), clocks.wall(node).unix_micros());
            clocks.drift(node, 100_000);
            madsim::time::sleep(HOUR).await;
            clocks.freeze(node);
            let before = read();
            let deadline = before.0 + HOUR;
            madsim::time::sleep(HOUR).await;
            clocks.freeze(node);
            assert_eq!(read(), before);
            assert!(clocks.virtual_at(node, deadline) > virtual_now(), "it is not yet");
            assert!(clocks.virtual_at(node, before.0) <= virtual_now(), "this is past");
            clocks.thaw(node);
            assert_eq!(read(), before, "no step when it goes on");
            assert_eq!(clocks.virtual_at(node, deadline).as_secs(), 7_200 + 3_600 * 10 / 11);
            madsim::time::sleep(HOUR).await;
            clocks.thaw(node);
            let after = read();
            let (ran, set) = ((after.0 - before.0).as_secs(), (after.1 - before.1) / 1_000_000);
            assert_eq!((ran, set), (3_960, 3_960), "at its own rate");
            assert_eq!(clocks.wall(other).unix_micros() - after.1, (3_600 - 720) * 1_000_000);
            clocks.freeze(node);
            handle.kill(node);
            madsim::time::sleep(HOUR).await;
            assert!(clocks.monotonic(node) > HOUR, "a boot thaws");
        });
    }

    #[test]
    fn a_reboot_restarts_the_monotonic_clock_and_keeps_the_wall_clock() {
        let runtime = madsim::runtime::Runtime::with_seed_and_config(1, Default::default());
        runtime.add_simulator::<Clocks>();
        runtime.block_on(async {
            let clocks = Clocks::current();
            let node = madsim::runtime::Handle::current().create_node().build().id();
            clocks.jump(node, 5_000_000);
            clocks.drift(node, 1_000);
            madsim::time::sleep(HOUR).await;
            let (monotonic, wall) = (clocks.monotonic(node), clocks.wall(node));
            assert!(monotonic > HOUR);
            madsim::runtime::Handle::current().kill(node);
            assert_eq!(clocks.monotonic(node), BOOT_ORIGIN);
            assert_eq!(clocks.wall(node), wall);
        });
    }
}
