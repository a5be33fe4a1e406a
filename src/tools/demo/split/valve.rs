//! The application that closes a valve through the node that is cut off.

use std::thread::JoinHandle;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::{Duration, Instant};
use lorawan::DevEui;
use serde_json::{Value, json};

use crate::DemoError;
use crate::processes::Admin;

/// By this time into the partition, the node knows that it has no quorum.
const ASKS_AFTER: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Valve {
    due: Option<Instant>,
    /// The call can take seconds, in which the devices must go on.
    call: Option<JoinHandle<Result<Value, DemoError>>>,
}

impl Valve {
    pub(super) fn note_cut(&mut self, now: Instant) {
        self.due = Some(now + ASKS_AFTER);
    }

    /// Queues the command when it is due, and returns what to tell.
    pub(super) fn step(&mut self, now: Instant, node: &Admin, dev_eui: DevEui) -> Option<String> {
        if self.due.take_if(|at| *at <= now).is_some() {
            let (node, path) = (Admin(node.0.clone()), format!("/api/devices/{dev_eui}/queue"));
            let item = json!({"queueItem": {"fPort": 10, "data": STANDARD.encode("close")}});
            self.call = Some(std::thread::spawn(move || node.create(&path, &item)));
        }
        Some(match self.call.take_if(|call| call.is_finished())?.join().ok()? {
            Ok(_) => "an application queues \"close\"".to_owned(),
            Err(error) => error.to_string(),
        })
    }
}
