//! Asks the user for confirmation before a command deletes something, and shows what else is
//! deleted with it. The confirmation prompt is skipped if the command is not running in a terminal.

use std::io::{self, BufRead, IsTerminal, Write};

use api::ops;
use api::wire::{ListQuery, MqttUser};
use clap::Args;
use client::{Call, CliError, Client};

use crate::print::{Printer, clean, counted};

/// Maximum number of names that the confirmation prompt lists for each type of object.
const NAMES_MAX: usize = 5;

/// The option that skips the confirmation prompt before a deletion.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Confirmation {
    /// Delete without asking. The command never asks for confirmation unless it runs in a terminal.
    #[arg(long, short)]
    yes: bool,
}

impl Confirmation {
    /// Asks as [`Self::confirm`] does, deletes an object, and says so.
    pub(crate) fn delete(
        self,
        client: &Client,
        out: &Printer,
        what: &str,
        call: impl Call,
        lost: impl FnOnce() -> Result<Vec<String>, CliError>,
    ) -> Result<(), CliError> {
        self.confirm(out, what, lost)?;
        out.done(&format!("{what} deleted"), &client.call(call)?.json)
    }

    /// Asks whether to delete a device.
    pub(crate) fn confirm_device(self, out: &Printer, device: &str) -> Result<(), CliError> {
        let lost = || Ok(vec!["its keys, activation and waiting downlinks".to_owned()]);
        self.confirm(out, &format!("device {device}"), lost)
    }

    /// Lists everything that will be deleted along with an object, and asks for confirmation. The
    /// prompt refers to the object by the text in the `what` argument, for example
    /// `gateway my-gateway`.
    ///
    /// * `lost`: a callback that lists everything that will be deleted along with the object. The
    ///   callback only runs if the command is interactive.
    /// * Errors: the user declined the confirmation prompt.
    pub(crate) fn confirm(
        self,
        out: &Printer,
        what: &str,
        lost: impl FnOnce() -> Result<Vec<String>, CliError>,
    ) -> Result<(), CliError> {
        if !is_interactive(out) {
            return Ok(());
        }
        let lost = lost()?;
        let with = if lost.is_empty() { "." } else { ", and with it:" };
        eprintln!("This deletes {}{with}", clean(what));
        for line in &lost {
            eprintln!("  {}", clean(line));
        }
        if self.yes || ask("Delete?")? {
            return Ok(());
        }
        Err(CliError::Usage("nothing was deleted".to_owned()))
    }
}

/// Returns whether a person is there to answer a question.
pub(crate) fn is_interactive(out: &Printer) -> bool {
    !out.json && io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// Asks a question at the terminal, and returns whether the answer is yes.
pub(crate) fn ask(question: &str) -> Result<bool, CliError> {
    eprint!("{question} [y/N] ");
    // Flush the prompt, so that it is visible before the command waits for input.
    let _ = io::stderr().flush();
    let mut input = String::new();
    let read = io::stdin().lock().read_line(&mut input);
    read.map_err(|error| CliError::Usage(format!("no answer: {error}")))?;
    Ok(matches!(input.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}

/// Lists what is deleted together with an application.
pub(crate) fn with_application(client: &Client, name: &str) -> Result<Vec<String>, CliError> {
    let id = client.call(ops::GetApplication(name.into()))?.body.application.id;
    let own = ListQuery { application_id: id.clone(), ..first_page() };
    let mut lost = devices_and_groups(client, &own)?;
    lost.extend(mqtt_accounts(client, |account| account.application_id == id)?);
    Ok(lost)
}

/// Lists what is deleted together with a tenant.
pub(crate) fn with_tenant(client: &Client, name: &str) -> Result<Vec<String>, CliError> {
    let id = client.call(ops::GetTenant(name.into()))?.body.tenant.id;
    // Global device profiles belong to no tenant, so they stay.
    let own = ListQuery { tenant_id: id.clone(), tenant_only: true, ..first_page() };
    let applications = client.call(ops::ListApplications(own.clone()))?.body.result;
    let profiles = client.call(ops::ListDeviceProfiles(own.clone(), String::new()))?.body.result;
    let gateways = client.call(ops::ListGateways(own.clone()))?.body.result;
    let keys = client.call(ops::ListApiKeys(own.clone()))?.body.result;
    let mut lost = Vec::new();
    lost.extend(named("application", &applications, |application| &application.name));
    lost.extend(devices_and_groups(client, &own)?);
    lost.extend(named("device profile", &profiles, |profile| &profile.name));
    lost.extend(named("gateway", &gateways, |gateway| &gateway.name));
    lost.extend(named("API key", &keys, |key| &key.name));
    lost.extend(mqtt_accounts(client, |account| {
        account.tenant_id == id
            || applications.iter().any(|application| application.id == account.application_id)
    })?);
    Ok(lost)
}

/// Returns an error if the given device profile is still assigned to a device. Deleting an unused
/// profile deletes nothing else, so the returned list of side effects is always empty.
pub(crate) fn with_profile(client: &Client, name: &str) -> Result<Vec<String>, CliError> {
    let filter = ListQuery { device_profile_id: name.into(), ..ListQuery::default() };
    match count_devices(client, filter)? {
        0 => Ok(Vec::new()),
        count => Err(in_use(&format!("{count} devices use this device profile"), name)),
    }
}

/// Builds the error for an attempt to delete a device profile that is still in use. The error
/// message explains how to assign a different profile to the devices.
pub(crate) fn in_use(message: &str, name: &str) -> CliError {
    if !message.contains("devices use") {
        return CliError::Usage(message.to_owned());
    }
    let next = "give them another one: tern device update DEVICE --profile NAME";
    CliError::Usage(format!("{message} (tern device list --profile {name}); {next}"))
}

/// Describes the side effects of deleting a user, such as ending the user's login sessions.
pub(crate) fn with_user(client: &Client, name: &str) -> Result<Vec<String>, CliError> {
    client.call(ops::GetUser(name.into()))?;
    let keys = client.call(ops::ListKeysOfUser(name.into()))?.body.api_keys;
    let kept = keys.iter().map(|key| format!("not its API key {}", key.name));
    Ok(["every login under this name".to_owned()].into_iter().chain(kept).collect())
}

fn first_page() -> ListQuery {
    ListQuery { limit: 1_000, ..ListQuery::default() }
}

/// Lists the devices, multicast groups and firmware deployments of an application or a tenant.
fn devices_and_groups(client: &Client, own: &ListQuery) -> Result<Vec<String>, CliError> {
    let groups = client.call(ops::ListMulticastGroups(own.clone(), "".into()))?.body.result;
    let deployments = client.call(ops::ListFuotaDeployments(own.clone()))?.body.result;
    let mut lost = Vec::from_iter(devices(count_devices(client, own.clone())?));
    lost.extend(named("multicast group", &groups, |group| &group.name));
    lost.extend(named("firmware deployment", &deployments, |deployment| &deployment.name));
    Ok(lost)
}

fn count_devices(client: &Client, filter: ListQuery) -> Result<u32, CliError> {
    Ok(client.call(ops::ListDevices(ListQuery { limit: 1, ..filter }))?.total_count)
}

fn devices(count: u32) -> Option<String> {
    let devices = counted(count, "device");
    (count > 0).then(|| format!("{devices} (keys, activation and waiting downlinks included)"))
}

fn mqtt_accounts(
    client: &Client,
    is_lost: impl Fn(&MqttUser) -> bool,
) -> Result<Option<String>, CliError> {
    let mut accounts = client.call(ops::ListMqttUsers(first_page()))?.body.result;
    accounts.retain(is_lost);
    Ok(named("MQTT account", &accounts, |account| &account.name))
}

/// Returns a line like `2 gateways: roof, cellar`, if there are any objects.
fn named<T>(noun: &str, objects: &[T], name: impl Fn(&T) -> &str) -> Option<String> {
    let names = objects.iter().take(NAMES_MAX).map(name).collect::<Vec<_>>().join(", ");
    let more = if objects.len() > NAMES_MAX { ", .." } else { "" };
    (!objects.is_empty()).then(|| format!("{}: {names}{more}", counted(objects.len(), noun)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_goes_is_counted_and_named() {
        let names: Vec<_> = (1..=7).map(|number| format!("n{number}")).collect();
        let lines = [
            devices(2),
            named("gateway", &names[..1], String::as_str),
            named("API key", &[], String::as_str),
            named("MQTT account", &names, String::as_str),
        ];
        let expected = [
            "2 devices (keys, activation and waiting downlinks included)",
            "1 gateway: n1",
            "7 MQTT accounts: n1, n2, n3, n4, n5, ..",
        ];
        assert_eq!(Vec::from_iter(lines.into_iter().flatten()), expected);
    }
}
