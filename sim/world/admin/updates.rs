//! Reads an application, a device or a gateway, and sends two changes of the version that was read
//! (invariant S24). All administrators change the same three objects.

use api::wire::{Application, Device, Gateway};
use api::{ApiError, Operation, Outcome, ops};
use clock::WallTime;

use super::{Admin, EUI, NAME};
use crate::marks::Mark;
use crate::oracle::{AdminStep, Versioned};
use crate::sometimes;

/// An object as the API has shown it.
enum Object {
    Application(Application),
    Device(Device),
    Gateway(Gateway),
}

impl Object {
    /// Returns the object of a response, and its version.
    fn of(outcome: Outcome) -> Option<(Self, WallTime)> {
        if let Outcome::Application(one) = outcome {
            Some((Self::Application(one.application), one.updated_at?))
        } else if let Outcome::Device(one) = outcome {
            Some((Self::Device(one.device), one.updated_at?))
        } else if let Outcome::Gateway(one) = outcome {
            Some((Self::Gateway(one.gateway), one.updated_at?))
        } else {
            None
        }
    }

    fn versioned(&self, version: WallTime) -> Versioned {
        let (object, value) = match self {
            Self::Application(one) => ("application", &one.description),
            Self::Device(one) => ("device", &one.description),
            Self::Gateway(one) => ("gateway", &one.description),
        };
        Versioned { object: object.to_owned(), version, value: value.clone() }
    }

    fn change(&self, description: String, version: WallTime) -> Operation {
        let version = Some(version);
        match self {
            Self::Application(one) => {
                ops::UpdateApplication(Application { description, ..one.clone() }, version).into()
            }
            Self::Device(one) => {
                ops::UpdateDevice(Device { description, ..one.clone() }, version).into()
            }
            Self::Gateway(one) => {
                ops::UpdateGateway(Gateway { description, ..one.clone() }, version).into()
            }
        }
    }
}

impl Admin {
    pub(super) async fn update(&mut self) {
        let read: Operation = match self.rng.below(3) {
            0 => ops::GetApplication(NAME.to_owned()).into(),
            1 => ops::GetDevice(EUI.to_owned()).into(),
            _ => ops::GetGateway(EUI.to_owned()).into(),
        };
        let reply = self.target().call(read).await;
        self.outcome("S24", &reply);
        let Some((object, version)) = reply.ok().and_then(Object::of) else { return };
        let values = ["a", "b"].map(|letter| format!("{}{letter}", self.round_name()));
        let changes = values.clone().map(|value| object.change(value, version));
        let read = object.versioned(version);
        self.report(AdminStep::Read(read.clone()));
        for value in values.clone() {
            self.report(AdminStep::Updating(Versioned { value, ..read.clone() }));
        }
        let replies = self.race(changes).await;
        for (value, reply) in values.into_iter().zip(&replies) {
            self.report(AdminStep::Updated(value, self.outcome("S24", reply)));
        }
        let has_conflict = replies.iter().any(|one| matches!(one, Err(ApiError::Conflict(_))));
        let has_winner = replies.iter().any(Result::is_ok);
        sometimes!(self.record, Mark::VersionConflict, has_conflict && has_winner);
    }
}
