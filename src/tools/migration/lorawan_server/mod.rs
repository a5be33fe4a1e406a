//! Imports the folder that `dbexport` of lorawan-server has written. The import creates what
//! this server lacks, and leaves what exists.

mod devices;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::Path;

use api::ops;
use api::wire::{Application, ChannelPlan, DeviceProfile, Gateway, ListQuery};
use client::{Call, CliError, Client};
use device_file::FILE_BYTES_MAX;
use device_file::lorawan_server::{Backup, Profile, Tables};

use super::report::Report;
use super::{found, refusal, text};

const EXISTS: &str = "it exists here, and stays as it is";

/// What to import, and how.
#[derive(Debug)]
pub struct BackupOptions {
    /// The tenant that gets everything, if this server has several.
    pub tenant: Option<String>,
    /// Downlink counters to skip in each session, for what was sent after the export.
    pub skip_downlinks: u16,
    /// Also take the sessions of devices that exist here, unless this server has heard them last.
    pub replace_session: bool,
    /// Report what would be done, and write nothing.
    pub dry_run: bool,
}

/// What has become of an object.
#[derive(Clone, PartialEq, Eq)]
enum Placed {
    /// It exists under this id.
    Here(String),
    /// A dry run would create it.
    Planned,
    Refused,
}

/// One run.
pub struct Import<'a> {
    options: &'a BackupOptions,
    here: &'a Client,
    tenant: String,
    report: Report,
}

/// Reads a backup, and lets each session skip `skipped` downlink counters.
pub fn read(folder: &Path, skipped: u16) -> Result<Backup, CliError> {
    let failure = |why: String| CliError::File { path: folder.to_owned(), why };
    let mut tables = Tables::default();
    for table in Tables::names() {
        let mut bytes = Vec::new();
        let file = File::open(folder.join(format!("{table}.json")));
        match file.and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)) {
            Ok(_) => tables.add(table, &bytes).map_err(|error| failure(error.to_string()))?,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(failure(format!("{table}.json: {error}"))),
        }
    }
    tables.convert(skipped).map_err(|error| failure(error.to_string()))
}

fn tenant_of(options: &BackupOptions, here: &Client) -> Result<String, CliError> {
    if let Some(name) = &options.tenant {
        return Ok(here.call(ops::GetTenant(name.clone()))?.body.tenant.id);
    }
    match here.all(ops::ListTenants, ListQuery::default())?.as_slice() {
        [only] => Ok(only.id.clone()),
        _ => Err(CliError::Usage("choose a tenant with --tenant: see `tern tenant list`".into())),
    }
}

impl<'a> Import<'a> {
    /// Chooses the tenant that gets everything.
    pub fn new(
        options: &'a BackupOptions,
        here: &'a Client,
        report: Report,
    ) -> Result<Self, CliError> {
        Ok(Self { options, here, tenant: tenant_of(options, here)?, report })
    }

    /// Imports everything. The report has what was done before an error, too.
    pub fn add_all(&mut self, backup: Backup) -> Result<(), CliError> {
        let report = &self.report;
        backup.refused.iter().for_each(|it| report.refuse(it.kind, &it.name, &it.text));
        backup.remarks.iter().for_each(|it| report.remark(it.kind, &it.name, &it.text));
        report.note(
            "the backup has no queues, frames or device classes: set class C in the profiles",
        );
        report.note("NetID, transmit powers and used DevNonces are not carried over");
        let parents = self.add_profiles(backup.profiles)?;
        for gateway in backup.gateways {
            let eui = gateway.gateway_id.clone();
            let old = found(self.here.call(ops::GetGateway(eui.clone())))?;
            // In lorawan-server, the location has followed the gateway's reports.
            let (tenant_id, is_location_locked) = (self.tenant.clone(), Some(false));
            let create = ops::CreateGateway(Gateway { tenant_id, is_location_locked, ..gateway });
            self.add("gateway", &eui, old.map(|_| eui.clone()), create)?;
        }
        self.add_devices(backup.devices, &parents)
    }

    fn of_tenant(&self) -> ListQuery {
        ListQuery { tenant_id: self.tenant.clone(), ..ListQuery::default() }
    }

    /// Returns the application and the profile for the devices of each profile.
    fn add_profiles(
        &mut self,
        profiles: BTreeMap<String, Profile>,
    ) -> Result<BTreeMap<String, [Placed; 2]>, CliError> {
        let old_applications = self.here.all(ops::ListApplications, self.of_tenant())?;
        let own = ListQuery { tenant_only: true, ..self.of_tenant() };
        let old_profiles =
            self.here.all(|list| ops::ListDeviceProfiles(list, String::new()), own)?;
        let mut applications: BTreeMap<String, Placed> = BTreeMap::new();
        let mut plans: BTreeMap<String, Placed> = BTreeMap::new();
        let mut parents = BTreeMap::new();
        for (name, Profile { profile, plan, application }) in profiles {
            if !applications.contains_key(&application) {
                let old = old_applications.iter().find(|old| old.name == application);
                let create = ops::CreateApplication(Application {
                    name: application.clone(),
                    tenant_id: self.tenant.clone(),
                    ..Application::default()
                });
                let id = old.map(|old| old.id.clone());
                let placed = self.add("application", &application, id, create)?;
                applications.insert(application.clone(), placed);
            }
            let old = old_profiles.iter().find(|old| old.name == name.trim());
            let placed = if old.is_none() && self.add_plan(plan, &mut plans)? == Placed::Refused {
                self.report.refuse("profile", &name, "its channel plan was refused");
                Placed::Refused
            } else {
                let profile = DeviceProfile { tenant_id: self.tenant.clone(), ..profile };
                let create = ops::CreateDeviceProfile(Box::new(profile));
                self.add("profile", &name, old.map(|old| old.id.clone()), create)?
            };
            parents.insert(name, [applications[&application].clone(), placed]);
        }
        Ok(parents)
    }

    fn add_plan(
        &mut self,
        plan: ChannelPlan,
        seen: &mut BTreeMap<String, Placed>,
    ) -> Result<Placed, CliError> {
        let name = plan.name.clone();
        if let Some(placed) = seen.get(&name) {
            return Ok(placed.clone());
        }
        let old = found(self.here.call(ops::GetChannelPlan(name.clone())))?.map(|_| name.clone());
        let placed = self.add("plan", &name, old, ops::CreateChannelPlan(plan.into()))?;
        seen.insert(name, placed.clone());
        Ok(placed)
    }

    /// Creates an object, unless it has the id `old` here.
    fn add(
        &mut self,
        kind: &'static str,
        name: &str,
        old: Option<String>,
        create: impl Call,
    ) -> Result<Placed, CliError> {
        if let Some(id) = old {
            self.report.keep(kind, name, EXISTS);
            return Ok(Placed::Here(id));
        }
        if self.options.dry_run {
            self.report.count(kind, "created");
            self.report.note("a dry run checks the files, but not this server's limits");
            return Ok(Placed::Planned);
        }
        Ok(match refusal(self.here.call(create))? {
            Ok(reply) => {
                self.report.count(kind, "created");
                Placed::Here(text(&reply.json["id"]).to_owned())
            }
            Err(why) => {
                self.report.refuse(kind, name, &why);
                Placed::Refused
            }
        })
    }
}
