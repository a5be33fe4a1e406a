//! Simulates administrators who do what the web page does: they change objects with `ifUpdatedAt`,
//! move and delete devices in batches, log out, and read what is gathered from all nodes.
//!
//! Each administrator does each kind of [`Work`] in a task of its own, in rounds, and sends each
//! call to a random node. The checkers S24 to S27 and S39 judge what the tasks report.

mod access;
mod batches;
mod gathering;
mod logouts;
mod updates;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use api::CallResult;
use api::wire::{Application, Device, DeviceProfile, Gateway, NewUser, User};
use api::{ApiError, Credentials, Operation, Outcome, Unavailable, ops};
use openraft_rt::AsyncRuntime;

use super::World;
use super::machine::Machine;
use super::operator::TENANT;
use super::record::Record;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::{AdminStep, CallOutcome, Fact};
use crate::rng::Rng;
use crate::runtime::{Runtime, sleep_virtual};

/// How long an administrator waits for a response.
const PATIENCE: Duration = Duration::from_secs(3);
/// Each call is delayed by a random time in this range.
const TRANSIT: Range<Duration> = Duration::ZERO..Duration::from_millis(4);
/// Pause before a call is repeated that must succeed in the end.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// Name of the administrators' user, application, device profile, device and gateway.
const NAME: &str = "admins";
/// The EUI of their device and of their gateway, neither of which has a radio.
const EUI: &str = "ad00000000000000";

/// What the setup has made for the administrators, and what they all know.
pub(super) struct Shared {
    /// The password of their user.
    password: String,
    /// ID of the application into which they move devices.
    destination: String,
}

/// What one task of an administrator does in each round.
#[derive(Clone, Copy, Debug)]
enum Work {
    Updates,
    Batches,
    Logouts,
    Gathering,
    Access,
}

/// One task of an administrator.
struct Admin {
    name: String,
    number: u32,
    round: u32,
    rng: Rng,
    machines: Vec<Machine>,
    shared: Arc<Shared>,
    record: Record,
}

/// The node that gets a call, and the delay on the way to it.
struct Target {
    machine: Machine,
    delay: Duration,
    record: Record,
}

impl World {
    /// Creates the objects and the user of the administrators, if the scenario has any.
    ///
    /// Errors: the text of the first API error.
    pub(super) async fn prepare_admins(&mut self) -> Result<(), String> {
        if self.scenario.admins.count == 0 {
            return Ok(());
        }
        let (name, tenant_id) = (|| NAME.to_owned(), || TENANT.to_owned());
        let application = |name| {
            let one = Application { name, tenant_id: tenant_id(), ..Application::default() };
            Operation::from(ops::CreateApplication(one))
        };
        let profile = DeviceProfile { name: name(), tenant_id: tenant_id(), ..Default::default() };
        let gateway_id = EUI.to_owned();
        let gateway =
            Gateway { gateway_id, name: name(), tenant_id: tenant_id(), ..Gateway::default() };
        for operation in [
            application(name()),
            ops::CreateDeviceProfile(Box::new(profile)).into(),
            ops::CreateDevice(device(EUI, NAME)).into(),
            ops::CreateGateway(gateway).into(),
        ] {
            self.operator.call(operation).await?;
        }
        let destination = self.operator.call(application("destination".to_owned())).await?;
        let user = User { email: name(), is_active: true, ..User::default() };
        let user = ops::CreateUser(NewUser { user, ..NewUser::default() });
        let user = self.operator.call(user.into()).await?;
        let (Outcome::Created(destination), Outcome::UserCreated(user)) = (destination, user)
        else {
            return Err("an application and a user were asked for, something else came".to_owned());
        };
        self.record.guard("the password of the administrators", user.password.as_bytes());
        self.admins =
            Some(Arc::new(Shared { password: user.password, destination: destination.id }));
        Ok(())
    }

    /// Starts the administrators, who begin no round after the time `end`.
    pub(super) fn start_admins(&self, end: Duration) {
        let Some(shared) = &self.admins else { return };
        let admin = |number: u32, task: &str| Admin {
            name: format!("admin{}", number + 1),
            number,
            round: 0,
            rng: self.seed.stream(&format!("admin{} {task}", number + 1)),
            machines: self.machines.clone(),
            shared: Arc::clone(shared),
            record: self.record.clone(),
        };
        let admins = &self.scenario.admins;
        for number in 0..admins.count {
            let usual = [Work::Updates, Work::Batches, Work::Logouts, Work::Gathering];
            for work in usual.into_iter().chain(admins.access.then_some(Work::Access)) {
                let admin = admin(number, &format!("{work:?}"));
                madsim::task::spawn(admin.run(work, admins.every.0.clone(), end));
            }
        }
        if let Some(at) = &admins.upgrade_at {
            madsim::task::spawn(admin(0, "upgrade").finish_upgrade(at.0.clone(), end));
        }
        if let Some(at) = &admins.delete_at {
            // The last device is the probe.
            let devices = self.devices.iter().rev().skip(1).take(2);
            let devices = devices.map(|(_, dev_eui, _)| *dev_eui).collect();
            madsim::task::spawn(admin(0, "delete").delete_active(devices, at.0.clone(), end));
        }
    }
}

impl Admin {
    async fn run(mut self, work: Work, pause: Range<Duration>, end: Duration) {
        let (mut logins, mut reader) = (Vec::new(), gathering::Reader::default());
        loop {
            sleep_virtual(self.rng.between(&pause)).await;
            if virtual_now() >= end {
                return;
            }
            self.round += 1;
            match work {
                Work::Updates => self.update().await,
                Work::Batches => self.change_batch().await,
                Work::Logouts => self.log_in_and_out(&mut logins).await,
                Work::Gathering => self.gather(&mut reader).await,
                Work::Access => self.admit_guest().await,
            }
        }
    }

    async fn finish_upgrade(mut self, at: Range<Duration>, end: Duration) {
        sleep_virtual(self.rng.between(&at)).await;
        while virtual_now() < end {
            let reply = self.target().call(ops::FinishUpgrade.into()).await;
            if matches!(reply, Ok(Outcome::Upgrade(info)) if info.finished) {
                self.record.note(&self.name, "has finished the upgrade");
                return self.record.hit(Mark::UpgradeFinished);
            }
            sleep_virtual(RETRY_AFTER).await;
        }
    }

    /// Returns a name that no other round of the same work has, like `admin2.17`.
    fn round_name(&self) -> String {
        format!("{}.{}", self.name, self.round)
    }

    fn target(&mut self) -> Target {
        let place = self.rng.index(self.machines.len());
        self.target_at(self.machines[place].clone())
    }

    fn target_at(&mut self, machine: Machine) -> Target {
        Target { machine, delay: self.rng.between(&TRANSIT), record: self.record.clone() }
    }

    /// Sends two calls at the same moment, each to a random node.
    async fn race(&mut self, [first, second]: [Operation; 2]) -> [CallResult; 2] {
        let (one, other) = (self.target(), self.target());
        let second = madsim::task::spawn(async move { other.call(second).await });
        [one.call(first).await, second.await.unwrap_or(Err(ApiError::UnknownOutcome))]
    }

    fn report(&self, step: AdminStep) {
        self.record.fact(&self.name, &format!("{step:?}"), Fact::Admin(step));
    }

    /// Returns what a reply says about its call. An error that no valid call may get is a violation
    /// of `invariant`.
    fn outcome(&self, invariant: &'static str, reply: &CallResult) -> CallOutcome {
        match reply {
            Ok(_) => CallOutcome::Done,
            Err(ApiError::UnknownOutcome | ApiError::Unavailable(Unavailable::Stopping)) => {
                CallOutcome::Unknown
            }
            Err(ApiError::Unavailable(_) | ApiError::Conflict(_)) => CallOutcome::Refused,
            Err(error) => {
                self.record.violate(invariant, format!("{} gets: {error}", self.round_name()));
                CallOutcome::Unknown
            }
        }
    }
}

impl Target {
    async fn call(&self, operation: Operation) -> CallResult {
        self.call_as(Credentials::Local, operation).await
    }

    async fn call_as(&self, credentials: Credentials, operation: Operation) -> CallResult {
        sleep_virtual(self.delay).await;
        let node = self.machine.node().ok_or(ApiError::Unavailable(Unavailable::Starting))?;
        let reply = Runtime::timeout(PATIENCE, node.call(credentials, operation)).await;
        self.record.count(|counts| counts.calls += u32::from(reply.is_ok()));
        reply.unwrap_or(Err(ApiError::UnknownOutcome))
    }
}

/// Returns a device of the administrators' application.
fn device(dev_eui: &str, name: &str) -> Device {
    Device {
        dev_eui: dev_eui.to_owned(),
        name: name.to_owned(),
        application_id: NAME.to_owned(),
        device_profile_id: NAME.to_owned(),
        ..Device::default()
    }
}
