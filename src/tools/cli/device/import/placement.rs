//! Decides which application and profile imported devices go to.
//!
//! A name in the file counts if it exists here. Otherwise it is the other server's, and the option
//! takes its place. Without the option it could be a typing error, and the server refuses the row.

use std::collections::BTreeSet;

use api::wire::{DeviceToImport, DeviceVerdict, ImportAction};
use api::{frequency_plan, ops};
use client::Client;
use device_file::{ParsedFile, Row, shown};

use super::ImportArgs;
use crate::CliError;
use crate::device::parents::{DEFAULT_NAME, Parent};

/// The application and the profile for new devices that name none.
pub(super) struct Placement {
    /// Name or id; empty if there are several and the user has not chosen.
    pub(super) application: String,
    pub(super) profile: String,
    /// What a new server does not have yet.
    missing: Vec<(Parent, String)>,
    /// The region of the profile that will be made.
    region: Option<String>,
}

impl Placement {
    /// Asks the server what it has, and takes the other server's names out of the rows.
    pub(super) fn find(
        client: &Client,
        args: &ImportArgs,
        reading: &mut ParsedFile,
    ) -> Result<Self, CliError> {
        let mut missing = Vec::new();
        let mut choose = |parent: Parent, given: Option<&String>| {
            let (name, is_missing) = choose(client, parent, given, reading)?;
            if is_missing {
                let word = parent.word();
                reading.note(format!("there is no {word} yet: an import makes `{name}`"));
                missing.push((parent, name.clone()));
            }
            Ok::<_, CliError>(name)
        };
        let profile = choose(Parent::Profile, args.profile.as_ref())?;
        let application = choose(Parent::Application, args.application.as_ref())?;
        let mut region = None;
        if missing.iter().any(|(parent, _)| *parent == Parent::Profile) {
            // Not every user can read the state of the node. The server checks again anyway.
            let node = client.call(ops::GetNode).ok();
            region = node.map(|node| node.body.region).filter(|name| !name.is_empty());
        }
        Ok(Self { application, profile, missing, region })
    }

    pub(super) const fn is_ready(&self) -> bool {
        self.missing.is_empty()
    }

    pub(super) fn make(&self, client: &Client) -> Result<(), CliError> {
        self.missing.iter().try_for_each(|(parent, name)| parent.make(client, name))
    }

    /// Returns the results that a new server will give for some rows. It has no devices yet.
    pub(super) fn predict(&self, rows: &[Row], batch: &[usize]) -> Vec<DeviceVerdict> {
        // The profile that an import makes is of LoRaWAN 1.0.
        let makes_profile = self.missing.iter().any(|(parent, _)| *parent == Parent::Profile);
        let verdict = |entry: &DeviceToImport| {
            let plan = entry.region.as_ref().zip(self.region.as_ref());
            let error = plan.and_then(|(plan, ours)| frequency_plan::check(plan, ours, None).err());
            let error = error.map(|why| format!("region: {why}")).or_else(|| {
                let why = entry.clone().keep_one_root_key().err().filter(|_| makes_profile)?;
                Some(format!("deviceKeys: {why}"))
            });
            DeviceVerdict {
                dev_eui: entry.device.dev_eui.clone(),
                action: if error.is_some() { ImportAction::Refused } else { ImportAction::Created },
                is_keyless: entry.device_keys.is_none() && entry.session.is_none(),
                error: error.unwrap_or_default(),
                ..DeviceVerdict::default()
            }
        };
        batch.iter().filter_map(|at| rows[*at].device.as_ref().ok()).map(verdict).collect()
    }
}

/// Returns the application or the profile for devices that name none, and whether it must be made.
fn choose(
    client: &Client,
    parent: Parent,
    given: Option<&String>,
    reading: &mut ParsedFile,
) -> Result<(String, bool), CliError> {
    let here = parent.list(client)?;
    let mut named: BTreeSet<String> =
        names(reading, parent).flat_map(|name| name.clone()).collect();
    named.remove("");
    let Some(given) = given else {
        if let [only] = here.as_slice() {
            return Ok((only.id.clone(), false));
        }
        named.retain(|name| name.parse::<store::Id>().is_err());
        // Several names are not merged into one unasked.
        if !here.is_empty() || named.len() > 1 {
            return Ok((String::new(), false));
        }
        return Ok((named.pop_first().unwrap_or_else(|| DEFAULT_NAME.to_owned()), true));
    };
    let (word, mut foreign) = (parent.word(), BTreeSet::new());
    for name in named.into_iter().filter(|name| name != given) {
        let quoted = shown(&name);
        if !here.is_empty() && parent.exists(client, &name)? {
            reading.note(format!("the file's {word} `{quoted}` exists here, and comes first"));
        } else {
            reading.note(format!("the file's {word} `{quoted}` does not exist here: not used"));
            foreign.insert(name);
        }
    }
    for name in names(reading, parent) {
        name.take_if(|name| foreign.contains(name));
    }
    Ok((given.clone(), here.is_empty()))
}

/// Returns each device's name of its application or its profile.
fn names(reading: &mut ParsedFile, parent: Parent) -> impl Iterator<Item = &mut Option<String>> {
    let devices = reading.rows.iter_mut().filter_map(|row| row.device.as_mut().ok());
    devices.map(move |entry| match parent {
        Parent::Application => &mut entry.device.application_id,
        Parent::Profile => &mut entry.device.device_profile_id,
    })
}
