//! A bounded list of callers that wait for something.

use std::collections::VecDeque;

use futures_channel::oneshot::{self, Receiver, Sender};

/// Maximum number of callers in one list. A further one ends the wait of the oldest.
const WAITERS_MAX: usize = 1_024;

/// Callers that wait for a `T`, each with its filter `F`. A caller leaves by dropping its receiver.
#[derive(Debug)]
pub(super) struct Waiters<F, T>(VecDeque<(F, Sender<T>)>);

impl<F, T> Default for Waiters<F, T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<F, T> Waiters<F, T> {
    /// Adds a caller. `nothing` makes the answer for one that must make room.
    pub(super) fn add(&mut self, filter: F, nothing: impl FnOnce(F) -> T) -> Receiver<T> {
        self.0.retain(|(_, sender)| !sender.is_canceled());
        if self.0.len() >= WAITERS_MAX
            && let Some((oldest, sender)) = self.0.pop_front()
        {
            sender.send(nothing(oldest)).ok();
        }
        let (sender, receiver) = oneshot::channel();
        self.0.push_back((filter, sender));
        receiver
    }

    /// Ends the wait of each caller for whose filter `answer` has something.
    pub(super) fn answer(&mut self, mut answer: impl FnMut(&F) -> Option<T>) {
        for _ in 0..self.0.len() {
            let Some((filter, sender)) = self.0.pop_front() else { break };
            if sender.is_canceled() {
                continue;
            }
            match answer(&filter) {
                Some(value) => drop(sender.send(value)),
                None => self.0.push_back((filter, sender)),
            }
        }
    }
}

/// Returns a receiver that has its value already.
pub(super) fn ready<T>(value: T) -> Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    sender.send(value).ok();
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_who_has_left_is_forgotten() {
        let mut waiters = Waiters::<u8, u8>::default();
        drop(waiters.add(1, |_| 0));
        let mut staying = waiters.add(2, |_| 0);
        assert_eq!(waiters.0.len(), 1);
        waiters.answer(|filter| Some(*filter));
        assert_eq!(staying.try_recv(), Ok(Some(2)));
        assert!(waiters.0.is_empty());
    }

    #[test]
    fn the_oldest_caller_makes_room() {
        let mut waiters = Waiters::<usize, &str>::default();
        let mut all: Vec<_> = (0..=WAITERS_MAX).map(|at| waiters.add(at, |_| "nothing")).collect();
        assert_eq!(all[0].try_recv(), Ok(Some("nothing")));
        assert_eq!(all[1].try_recv(), Ok(None));
    }
}
