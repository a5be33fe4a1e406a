//! Finds the application and the device profile for new devices, and makes them on a new server.

use client::{CliError, Client, part};
use serde_json::{Value, json};

use super::network::id;

/// The name of an application or a profile that is made unasked.
pub(super) const DEFAULT_NAME: &str = "default";

/// One of the two things that every device belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Parent {
    Application,
    Profile,
}

impl Parent {
    const fn path(self) -> &'static str {
        match self {
            Self::Application => "/api/applications",
            Self::Profile => "/api/device-profiles",
        }
    }

    /// Returns the name of its option and of its command.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Application => "application",
            Self::Profile => "profile",
        }
    }

    /// Returns the first few that the user can see.
    pub(super) fn list(self, client: &Client) -> Result<Vec<Value>, CliError> {
        let list = client.get(&format!("{}?limit=20", self.path()))?;
        Ok(list["result"].as_array().cloned().unwrap_or_default())
    }

    /// Returns whether one or more have this name or id.
    pub(super) fn exists(self, client: &Client, name: &str) -> Result<bool, CliError> {
        match client.get(&format!("{}/{}", self.path(), part(name))) {
            Ok(_) | Err(CliError::Refused { status: 400, .. }) => Ok(true),
            Err(CliError::Refused { status: 404 | 414, .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns the one that the user named, or else the only one, and whether it must be made.
    pub(super) fn choose(
        self,
        client: &Client,
        given: Option<&String>,
    ) -> Result<(String, bool), CliError> {
        match (given, self.list(client)?.as_slice()) {
            (Some(name), all) => Ok((name.clone(), all.is_empty())),
            (None, []) => Ok((DEFAULT_NAME.to_owned(), true)),
            (None, [only]) => Ok((id(only).to_owned(), false)),
            (None, several) => {
                let names = several.iter().filter_map(|item| item["name"].as_str());
                let names = names.collect::<Vec<_>>().join(", ");
                Err(CliError::Usage(format!("choose one with --{}: {names}", self.word())))
            }
        }
    }

    /// Returns the one that the user named, or else the only one.
    pub(super) fn existing(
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
    pub(super) fn make(self, client: &Client, name: &str) -> Result<(), CliError> {
        let word = self.word();
        let post = |tenant: &str| {
            let body = match self {
                Self::Application => json!({"application": {"name": name, "tenantId": tenant}}),
                Self::Profile => json!({"deviceProfile":
                    {"name": name, "tenantId": tenant, "supportsOtaa": true}}),
            };
            client.post(self.path(), &body)
        };
        let mut made = post("");
        // Only a global administrator can make a profile for all tenants.
        if let Err(CliError::Refused { status: 403, .. }) = made
            && let Some([only]) =
                client.get("/api/tenants?limit=2")?["result"].as_array().map(Vec::as_slice)
        {
            made = post(id(only));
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
