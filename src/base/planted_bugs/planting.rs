//! Enables a deliberate bug for the current thread, until the returned RAII guard is dropped. This
//! module exists only with the feature `plant`.

use std::cell::RefCell;
use std::marker::PhantomData;

use crate::Bug;

thread_local! {
    static PLANTED: RefCell<Vec<Bug>> = const { RefCell::new(Vec::new()) };
}

/// Returns whether the given deliberate bug is enabled on the current thread.
#[must_use]
pub fn planted(bug: Bug) -> bool {
    PLANTED.with_borrow(|all| all.contains(&bug))
}

/// An RAII guard that keeps a deliberate bug enabled. Dropping the guard disables the bug.
#[derive(Debug)]
#[must_use = "dropping it removes the bug"]
pub struct Planted {
    bug: Bug,
    /// The raw pointer type makes the guard `!Send`, so the guard cannot move to another thread.
    _here: PhantomData<*const ()>,
}

/// Enables a deliberate bug for the current thread.
pub fn plant(bug: Bug) -> Planted {
    PLANTED.with_borrow_mut(|all| all.push(bug));
    crate::props::forget();
    Planted { bug, _here: PhantomData }
}

impl Drop for Planted {
    fn drop(&mut self) {
        PLANTED.with_borrow_mut(|all| all.retain(|bug| *bug != self.bug));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "another thread must not see the bug")]
    fn a_bug_is_planted_alone_in_its_thread_until_its_guard_goes() {
        assert!(!planted(Bug::DedupOff));
        let guard = plant(Bug::DedupOff);
        assert!(planted(Bug::DedupOff) && !planted(Bug::StaleDisk));
        let elsewhere = std::thread::spawn(|| planted(Bug::DedupOff));
        assert!(!elsewhere.join().unwrap());
        drop(guard);
        assert!(!planted(Bug::DedupOff));
    }

    #[test]
    fn each_guard_removes_only_its_own_bug() {
        let _first = plant(Bug::DedupOff);
        let second = plant(Bug::StaleDisk);
        assert!(planted(Bug::DedupOff) && planted(Bug::StaleDisk));
        drop(second);
        assert!(planted(Bug::DedupOff) && !planted(Bug::StaleDisk));
    }

    #[test]
    fn every_bug_has_a_name_of_its_own_and_says_what_it_breaks() {
        let mut names = std::collections::BTreeSet::new();
        for bug in Bug::ALL {
            let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
            assert!(bug.name().chars().all(plain), "{bug:?}");
            assert!(names.insert(bug.name()), "{bug:?}: the name is taken");
            assert!(bug.breaks().ends_with('.'), "{bug:?}");
        }
    }
}
