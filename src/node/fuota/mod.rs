//! Advances firmware deployments.

use clock::{Instant, Now};

#[derive(Debug, Default)]
pub(crate) struct Fuota;

impl Fuota {
    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        None
    }
}

impl crate::machine::Node {
    pub(crate) fn handle_fuota_timeout(&mut self, _: Now) {}
    pub(crate) fn fuota_applied(&mut self, _: Now, _: &store::Entry) {}
}
