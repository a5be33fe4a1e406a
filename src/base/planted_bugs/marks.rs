//! Marks for what should sometimes happen in the server. The simulator counts them, and its long
//! runs must reach each. Without the feature `plant`, a mark is no code.

#[cfg(feature = "plant")]
use std::{cell::RefCell, collections::BTreeMap};

#[cfg(feature = "plant")]
thread_local! {
    static REACHED: RefCell<BTreeMap<&'static str, u64>> = const { RefCell::new(BTreeMap::new()) };
}

/// Notes that a rare path is taken. The name has a line in sim/marks.rs.
#[inline(always)]
#[cfg_attr(not(feature = "plant"), expect(unused_variables, reason = "nobody counts"))]
pub fn sometimes(name: &'static str) {
    #[cfg(feature = "plant")]
    REACHED.with_borrow_mut(|reached| *reached.entry(name).or_default() += 1);
}

/// Returns how often this thread has reached each mark since the last call.
#[cfg(feature = "plant")]
#[must_use]
pub fn take_marks() -> BTreeMap<&'static str, u64> {
    REACHED.take()
}
