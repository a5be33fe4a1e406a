//! Hashes and verifies passwords, a few at a time. Each needs 19 MiB and tens of milliseconds.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use backend::{Backend, Done};
use futures_channel::oneshot::{self, Receiver, Sender};
use secrets::Secret;
use store::model::PasswordHash;

use crate::context::RequestContext;
use crate::login_throttle::ClientIp;
use crate::{ApiError, Unavailable};

/// Maximum number of passwords that are computed at the same time.
const RUNNING_MAX: usize = 8;
/// Maximum number of running and waiting passwords from one address.
const EACH_MAX: usize = 4;
/// Maximum number of waiting passwords from all addresses.
const WAITING_MAX: usize = 256;

const STOPPING: ApiError = ApiError::Unavailable(Unavailable::Stopping);

/// Checks the length of a password that a user has chosen.
///
/// * Errors: the password has fewer than 8 or more than 128 characters.
pub(crate) fn checked_password(password: String) -> Result<Secret, ApiError> {
    let length = password.chars().count();
    if !(8..=128).contains(&length) {
        return Err(ApiError::invalid("password", format!("8 to 128 characters, not {length}")));
    }
    Ok(Secret::new(password))
}

#[derive(Debug, Default)]
struct Slots {
    running: Vec<ClientIp>,
    waiting: VecDeque<(ClientIp, Sender<Permit>)>,
}

/// The passwords that are being computed, and those that wait.
#[derive(Clone, Debug, Default)]
pub(crate) struct PasswordQueue(Arc<Mutex<Slots>>);

/// The right to compute one password. Dropping it passes it on.
#[derive(Debug)]
struct Permit {
    queue: PasswordQueue,
    from: ClientIp,
}

impl PasswordQueue {
    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Callers without an address are known ones. They are never refused, and go first.
    fn enter(&self, from: ClientIp) -> Result<Receiver<Permit>, ApiError> {
        let mut slots = self.slots();
        slots.waiting.retain(|(_, sender)| !sender.is_canceled());
        let all = slots.running.iter().chain(slots.waiting.iter().map(|(address, _)| address));
        let own = all.filter(|address| **address == from).count();
        if from.is_some() && (own >= EACH_MAX || slots.waiting.len() >= WAITING_MAX) {
            let text = "too many passwords are being checked: try again in a second";
            return Err(ApiError::ResourceExhausted(text.into()));
        }
        let (sender, permit) = oneshot::channel();
        if slots.running.len() < RUNNING_MAX {
            slots.running.push(from);
            drop(slots);
            sender.send(Permit { queue: self.clone(), from }).ok();
        } else if from.is_some() {
            slots.waiting.push_back((from, sender));
        } else {
            slots.waiting.push_front((from, sender));
        }
        Ok(permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut slots = self.queue.slots();
        if let Some(at) = slots.running.iter().position(|address| *address == self.from) {
            slots.running.swap_remove(at);
        }
        slots.waiting.retain(|(_, sender)| !sender.is_canceled());
        let Some((from, sender)) = slots.waiting.pop_front() else { return };
        slots.running.push(from);
        drop(slots);
        sender.send(Self { queue: self.queue.clone(), from }).ok();
    }
}

impl RequestContext {
    /// Hashes a password that a known caller has chosen.
    pub(crate) async fn hash_password(&self, password: Secret) -> Result<PasswordHash, ApiError> {
        let salt = self.random_bytes();
        let hash = |backend: &dyn Backend, done| backend.hash_password(password, salt, done);
        self.in_turn(None, hash).await.map(PasswordHash::Phc)
    }

    /// Returns whether the password of a login fits a hash. Without a hash it takes as long, so
    /// that the time of the answer does not tell whether a user exists.
    pub(crate) async fn verify_password(
        &self,
        password: Secret,
        phc: Option<String>,
    ) -> Result<bool, ApiError> {
        let Some(phc) = phc else {
            let salt = self.random_bytes();
            let hash = |backend: &dyn Backend, done| backend.hash_password(password, salt, done);
            return self.in_turn(self.client_ip, hash).await.map(|_| false);
        };
        let verify = |backend: &dyn Backend, done| backend.verify_password(password, phc, done);
        self.in_turn(self.client_ip, verify).await
    }

    async fn in_turn<T: Send + 'static>(
        &self,
        from: ClientIp,
        begin: impl FnOnce(&dyn Backend, Done<T>),
    ) -> Result<T, ApiError> {
        let permit = self.memory.passwords.enter(from)?.await.map_err(|_| STOPPING)?;
        let (sender, result) = oneshot::channel();
        // The computation holds the permit, so a caller who hangs up does not free it.
        let done = move |value| {
            drop(permit);
            sender.send(value).ok();
        };
        begin(&*self.backend, Box::new(done));
        result.await.map_err(|_| STOPPING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> ClientIp {
        Some([10, 0, 0, last].into())
    }

    #[test]
    fn one_address_takes_neither_all_permits_nor_the_whole_queue() {
        let queue = PasswordQueue::default();
        let guesses: Vec<_> = (0..20).filter_map(|_| queue.enter(address(66)).ok()).collect();
        assert_eq!(guesses.len(), EACH_MAX);
        assert!(queue.enter(address(5)).unwrap().try_recv().unwrap().is_some());
    }

    #[test]
    fn a_permit_passes_to_the_local_operator_first_and_over_callers_who_have_left() {
        let queue = PasswordQueue::default();
        let mut running: Vec<_> = (0..8).map(|last| queue.enter(address(last)).unwrap()).collect();
        let leaving = queue.enter(address(8)).unwrap();
        let mut remote = queue.enter(address(9)).unwrap();
        let mut local = queue.enter(None).unwrap();
        drop(leaving);
        running.pop();
        let permit = local.try_recv().unwrap();
        assert!(permit.is_some() && remote.try_recv().unwrap().is_none());
        drop(permit);
        assert!(remote.try_recv().unwrap().is_some());
    }
}
