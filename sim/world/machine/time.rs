//! Pauses a machine, and makes its clocks go wrong.

use madsim::runtime::Handle;

use super::Machine;
use crate::clocks::Clocks;
use crate::oracle::Fact;
use crate::runtime::locked;

impl Machine {
    /// Pauses the node's process.
    ///
    /// * `frozen`: whether the machine's clocks stop too, as when a virtual machine is suspended.
    pub(crate) fn pause(&self, frozen: bool) {
        self.down(if frozen { "suspended" } else { "paused" });
        locked(&self.0.boot).paused = true;
        if frozen {
            Clocks::current().freeze(self.0.id);
        }
        Handle::current().pause(self.0.id);
    }

    /// Resumes the paused process and the machine's clocks.
    pub(crate) fn resume(&self) {
        let fact = Fact::Started { node: self.0.name.clone() };
        self.0.record.fact(&self.0.name, "goes on", fact);
        locked(&self.0.boot).paused = false;
        Clocks::current().thaw(self.0.id);
        Handle::current().resume(self.0.id);
    }

    /// Makes the machine's wall clock jump by `micros` microseconds. A negative value moves the
    /// clock backwards.
    pub(crate) fn jump(&self, micros: i64) {
        self.0.record.note(&self.0.name, &format!("clock jumps by {micros} us"));
        Clocks::current().jump(self.0.id, micros);
    }

    /// Makes the machine's clocks run fast or slow by `ppm` parts per million.
    pub(crate) fn drift(&self, ppm: i32) {
        self.0.record.note(&self.0.name, &format!("clock drifts by {ppm} ppm"));
        Clocks::current().drift(self.0.id, ppm);
    }
}
