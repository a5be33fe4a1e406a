//! The model's device. It keeps its sessions in plain fields of its own.

use std::ops::{Deref, DerefMut};

use mac::{DeviceSession, SessionEpoch};

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Device {
    /// All but the sessions.
    pub(crate) rest: store::model::Device,
    pub(crate) session: Option<DeviceSession>,
    pub(crate) pending_session: Option<Box<DeviceSession>>,
    pub(crate) replaced_sessions: Vec<DeviceSession>,
    pub(crate) last_epoch: SessionEpoch,
}

impl Device {
    /// Returns what the model must know of a stored device.
    pub(crate) fn of(device: &store::model::Device) -> Self {
        let sessions = &device.sessions;
        Self {
            rest: store::model::Device { sessions: Default::default(), ..device.clone() },
            session: sessions.current().cloned(),
            pending_session: sessions.pending().cloned().map(Box::new),
            replaced_sessions: sessions.replaced().to_vec(),
            last_epoch: sessions.last_epoch(),
        }
    }
}

impl Deref for Device {
    type Target = store::model::Device;

    fn deref(&self) -> &Self::Target {
        &self.rest
    }
}

impl DerefMut for Device {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.rest
    }
}
