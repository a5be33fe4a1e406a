//! Finds the application and the device profile for new devices, and makes them on a new server.

use api::ops;
use api::wire::{Application, DeviceProfile, IdAndName, ListQuery};
use client::{CliError, Client};

/// The name of an application or a profile that is made unasked.
pub(crate) const DEFAULT_NAME: &str = "default";

/// One of the two things that every device belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Parent {
    Application,
    Profile,
}

impl Parent {
    /// Returns the name of its option and of its command.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Application => "application",
            Self::Profile => "profile",
        }
    }

    /// Returns the first few that the user can see.
    pub(crate) fn list(self, client: &Client) -> Result<Vec<IdAndName>, CliError> {
        Ok(match self {
            Self::Application => {
                let rows = client.call(ops::ListApplications(first(20)))?.body.result;
                rows.into_iter().map(|row| IdAndName { id: row.id, name: row.name }).collect()
            }
            Self::Profile => {
                let rows =
                    client.call(ops::ListDeviceProfiles(first(20), String::new()))?.body.result;
                rows.into_iter().map(|row| IdAndName { id: row.id, name: row.name }).collect()
            }
        })
    }

    /// Returns whether one or more have this name or id.
    pub(crate) fn exists(self, client: &Client, name: &str) -> Result<bool, CliError> {
        let found = match self {
            Self::Application => client.call(ops::GetApplication(name.into())).map(drop),
            Self::Profile => client.call(ops::GetDeviceProfile(name.into())).map(drop),
        };
        match found {
            Ok(()) | Err(CliError::Refused { status: 400, .. }) => Ok(true),
            Err(CliError::Refused { status: 404 | 414, .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns the one that the user named, or else the only one, and whether it must be made.
    pub(crate) fn choose(
        self,
        client: &Client,
        given: Option<&String>,
    ) -> Result<(String, bool), CliError> {
        match (given, self.list(client)?.as_slice()) {
            (Some(name), all) => Ok((name.clone(), all.is_empty())),
            (None, []) => Ok((DEFAULT_NAME.to_owned(), true)),
            (None, [only]) => Ok((only.id.clone(), false)),
            (None, several) => {
                let names = several.iter().map(|parent| parent.name.as_str());
                let names = names.collect::<Vec<_>>().join(", ");
                Err(CliError::Usage(format!("choose one with --{}: {names}", self.word())))
            }
        }
    }

    /// Returns the one that the user named, or else the only one.
    pub(crate) fn existing(
        self,
        client: &Client,
        given: Option<&String>,
    ) -> Result<String, CliError> {
        match self.choose(client, given)? {
            (name, false) => Ok(name),
            (_, true) => Err(CliError::Usage(format!("there is no {} yet: add one", self.word()))),
        }
    }

    /// Makes one with the settings of `tern application add` or `tern profile add`, and says so.
    pub(crate) fn make(self, client: &Client, name: &str) -> Result<(), CliError> {
        let word = self.word();
        let create = |tenant: &str| match self {
            Self::Application => client.call(ops::CreateApplication(Application {
                name: name.into(),
                tenant_id: tenant.into(),
                ..Application::default()
            })),
            Self::Profile => client.call(ops::CreateDeviceProfile(Box::new(DeviceProfile {
                name: name.into(),
                tenant_id: tenant.into(),
                supports_otaa: true,
                ..DeviceProfile::default()
            }))),
        };
        let mut made = create("");
        // Only a global administrator can make a profile for all tenants.
        if let Err(CliError::Refused { status: 403, .. }) = made
            && let [only] = client.call(ops::ListTenants(first(2)))?.result.as_slice()
        {
            made = create(&only.id);
        }
        match made {
            Ok(_) => eprintln!("note: there was no {word} yet, so `{name}` was made"),
            // Another command was faster.
            Err(CliError::Refused { status: 409, .. }) => {}
            Err(CliError::Refused { status, message }) => {
                let message = format!("there is no {word} yet, and none can be made: {message}");
                return Err(CliError::Refused { status, message });
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

fn first(limit: u32) -> ListQuery {
    ListQuery { limit, ..ListQuery::default() }
}
