//! The options that give rights in a tenant.

use api::wire::{ApplicationGrant, Grants, ProfileGrant, Roles};
use clap::Args;

/// The applications and device profiles to which a user or a key is limited.
#[derive(Debug, Args)]
pub(crate) struct GrantArgs {
    /// Allow changes of this application and its devices, and hide the others; can be repeated.
    #[arg(long, value_name = "APPLICATION")]
    application: Vec<String>,
    /// The same, but only to read it.
    #[arg(long, value_name = "APPLICATION")]
    read_application: Vec<String>,
    /// Allow changes of this device profile; can be given more than once.
    #[arg(long, value_name = "PROFILE")]
    profile: Vec<String>,
}

impl GrantArgs {
    /// Without any option, the rights are not limited.
    pub(crate) fn grants(self) -> Grants {
        let grant =
            |is_read_only| move |application_id| ApplicationGrant { application_id, is_read_only };
        let writable = self.application.into_iter().map(grant(false));
        let profile = |device_profile_id| ProfileGrant { device_profile_id };
        Grants {
            applications: Some(
                self.read_application.into_iter().map(grant(true)).chain(writable).collect(),
            ),
            device_profiles: Some(self.profile.into_iter().map(profile).collect()),
            is_limited: Some(false),
        }
    }
}

/// Rights in a tenant. Without any option, everything in it can be read.
#[derive(Debug, Args)]
pub(crate) struct RoleArgs {
    /// Allow everything.
    #[arg(long, conflicts_with_all = ["application", "read_application", "profile"])]
    admin: bool,
    /// Allow changes of all applications, device profiles and devices.
    #[arg(long, conflicts_with_all = ["application", "read_application", "profile"])]
    device_admin: bool,
    /// Allow changes of gateways.
    #[arg(long)]
    gateway_admin: bool,
    #[command(flatten)]
    grants: GrantArgs,
}

impl RoleArgs {
    pub(crate) fn roles(self) -> Roles {
        Roles {
            is_admin: self.admin,
            is_device_admin: self.device_admin,
            is_gateway_admin: self.gateway_admin,
            grants: self.grants.grants(),
        }
    }
}

/// Says for a table which applications are reached.
pub(crate) fn reach(grants: &Grants) -> String {
    match grants.is_limited {
        Some(true) => {
            let all = grants.applications.as_deref().unwrap_or_default();
            let read = all.iter().filter(|one| one.is_read_only).count();
            format!("changes {}, reads {read}", all.len() - read)
        }
        Some(false) | None => "all".to_owned(),
    }
}
