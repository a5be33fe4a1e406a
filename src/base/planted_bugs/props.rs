//! Helpers for the two deliberate bugs whose code does not fit into a single `if`. Without the
//! feature `plant` these helpers do nothing.

#[cfg(any(test, feature = "plant"))]
use std::{any::Any, cell::Cell, cell::RefCell, collections::BTreeMap};

/// Maximum number of answers that [`last_response`] remembers.
#[cfg(any(test, feature = "plant"))]
const RESPONSES_MAX: usize = 4_096;

#[cfg(any(test, feature = "plant"))]
thread_local! {
    static ORDERS: Cell<u32> = const { Cell::new(0) };
    static RESPONSES: RefCell<BTreeMap<String, Box<dyn Any>>> = const {
        RefCell::new(BTreeMap::new())
    };
}

/// Reorders the slice in a way that varies between processes, imitating the iteration order of a
/// randomly seeded hash map.
///
/// The reordering is pseudo-random. Its seed combines the process ID with the memory address of
/// this function. Both values differ from one process to the next. The standard library's
/// `RandomState` cannot serve as the seed, because it is not random inside the simulator. The
/// simulator makes the system's randomness deterministic, so `RandomState` would yield the same
/// seed in every process.
pub fn as_hashed<T>(things: &mut [T]) {
    #[cfg(any(test, feature = "plant"))]
    {
        let key = u64::from(std::process::id()) ^ (as_hashed::<T> as *const () as u64 >> 12);
        let order = ORDERS.get();
        ORDERS.set(order.wrapping_add(1));
        // Either reverse the slice or leave it unchanged, depending on one bit of the seed.
        // Successive calls use successive bits of the seed. Two processes with different seeds
        // therefore produce different orders within a few calls.
        let spread = key.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        if spread.rotate_left(order % 64) & 1 == 1 {
            things.reverse();
        }
    }
    let _ = things;
}

/// Imitates a cache that returns outdated API responses. Stores a value under a key, and returns
/// the value that was previously stored under the same key. If nothing was stored under the key
/// yet, returns the value that was passed in.
pub fn last_response<T: Clone + 'static>(request: String, fresh: T) -> T {
    #[cfg(any(test, feature = "plant"))]
    return RESPONSES.with_borrow_mut(|responses| {
        if responses.len() >= RESPONSES_MAX {
            responses.clear();
        }
        let before = responses.insert(request, Box::new(fresh.clone()));
        let before = before.and_then(|before| before.downcast::<T>().ok());
        before.map_or(fresh, |before| *before)
    });
    #[cfg(not(any(test, feature = "plant")))]
    {
        drop(request);
        fresh
    }
}

/// Resets this module's thread-local state, so that one test run does not affect the next.
#[cfg(any(test, feature = "plant"))]
pub(crate) fn forget() {
    ORDERS.set(0);
    RESPONSES.take();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_one_behind() {
        let ask = |fresh| last_response("how many".to_owned(), fresh);
        assert_eq!([ask(1), ask(2), ask(3)], [1, 1, 2]);
        assert_eq!(last_response("another".to_owned(), 9), 9);
    }

    #[test]
    fn an_order_is_one_of_two_and_not_always_the_same() {
        let orders: std::collections::BTreeSet<_> = (0..64)
            .map(|_| {
                let mut things = [1, 2, 3];
                as_hashed(&mut things);
                things
            })
            .collect();
        assert_eq!(orders, [[1, 2, 3], [3, 2, 1]].into());
    }
}
