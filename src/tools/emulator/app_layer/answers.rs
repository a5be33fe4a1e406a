//! The messages of the packages that wait for their uplink.

use std::collections::VecDeque;

use clock::Instant;

use crate::config::AppUplink;

/// Beyond this, a new message replaces the one that is due first. LoRaMac-node holds only one.
const WAITING_MAX: usize = 16;

/// Messages in the order in which they are due.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answers(VecDeque<(Instant, AppUplink)>);

impl Answers {
    pub(super) fn push(&mut self, due: Instant, uplink: AppUplink) {
        if self.0.len() == WAITING_MAX {
            self.remove_first();
        }
        self.0.insert(self.0.partition_point(|(at, _)| *at <= due), (due, uplink));
    }

    pub(super) fn cancel(&mut self, uplink: &AppUplink) {
        self.0.retain(|(_, waiting)| waiting != uplink);
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.0.front().map(|(at, _)| *at)
    }

    pub(crate) fn first_due(&self, now: Instant) -> Option<AppUplink> {
        self.0.front().filter(|(at, _)| *at <= now).map(|(_, uplink)| uplink.clone())
    }

    pub(crate) fn remove_first(&mut self) {
        self.0.pop_front();
    }
}
