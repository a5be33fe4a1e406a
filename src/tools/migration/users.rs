//! Copies the users of the tenants, and the global administrators, with their roles. ChirpStack
//! gives no passwords, so each new user gets a link by which to choose one.

use std::collections::BTreeMap;

use api::ops;
use api::wire::{Grants, NewUser, TenantUser, User};
use client::CliError;
use serde_json::{Value, json};

use super::{Migration, refusal, text};

impl Migration<'_> {
    pub(super) fn copy_users(&mut self, tenants: &[String]) -> Result<(), CliError> {
        if !self.source.allows("UserService/List", &json!({"limit": 1})) {
            self.report
                .note("users come along only for a global administrator of the other server");
            return Ok(());
        }
        let mut roles = BTreeMap::<String, Vec<TenantUser>>::new();
        for tenant in tenants {
            let listed = self.source.list(
                "TenantService/ListUsers",
                json!({"tenantId": tenant}),
                "userId",
            )?;
            let requests: Vec<_> =
                listed.keys().map(|id| json!({"tenantId": tenant, "userId": id})).collect();
            for read in self.source.get_each("TenantService/GetUser", &requests)? {
                let Ok(row) = serde_json::from_value::<TenantUser>(read["tenantUser"].clone())
                else {
                    continue;
                };
                roles.entry(row.user_id.clone()).or_default().push(row);
            }
        }
        // Where ChirpStack has rights by application, a user without any sees none.
        let has_grants = roles.values().flatten().any(|row| has_any(&row.grants));
        for (id, listed) in self.source.list("UserService/List", json!({}), "id")? {
            let rows = roles.remove(&id).unwrap_or_default();
            if (self.options.tenant.is_none() || !rows.is_empty()) && self.copy_user(&listed)? {
                for row in rows {
                    self.copy_role(text(&listed["email"]), row, has_grants)?;
                }
            }
        }
        Ok(())
    }

    /// Returns whether the user is here now, or would be.
    fn copy_user(&mut self, listed: &Value) -> Result<bool, CliError> {
        let email = text(&listed["email"]);
        // One tenant's move must not bring administrators of all tenants.
        let is_admin = listed["isAdmin"] == true && self.options.tenant.is_none();
        let is_active = listed["isActive"] == true;
        if let Some(old) = self.find_here(ops::GetUser(email.to_owned()))? {
            if (old.user.is_admin, old.user.is_active) == (is_admin, is_active) {
                self.report.count("user", "unchanged");
            } else {
                self.report.keep("user", email, "a user of this name has other rights here");
            }
            return Ok(true);
        }
        if !self.options.dry_run {
            let user = User { email: email.to_owned(), is_admin, is_active, ..User::default() };
            if let Err(why) =
                refusal(self.here.call(ops::CreateUser(NewUser { user, ..NewUser::default() })))?
            {
                self.report.refuse("user", email, &why);
                return Ok(false);
            }
        }
        self.report.count("user", "created");
        if is_active && !self.options.dry_run {
            self.invite(email)?;
        }
        Ok(true)
    }

    fn invite(&mut self, email: &str) -> Result<(), CliError> {
        let call =
            |by_mail| refusal(self.here.call(ops::CreatePasswordLink(email.to_owned(), by_mail)));
        if self.options.mail_invitations {
            match call(true)? {
                Ok(_) => {
                    self.report.remark("user", email, "a link for the password is mailed");
                    return Ok(());
                }
                Err(why) => self.report.remark("user", email, &format!("not mailed: {why}")),
            }
        }
        match self.options.shows_links.then(|| call(false)).transpose()? {
            Some(Ok(link)) => self
                .report
                .note(&format!("invitation for {email}: {}", self.here.whole_link(&link))),
            Some(Err(_)) | None => {
                self.report.remark(
                    "user",
                    email,
                    "needs a link for its password, from the list of users",
                );
            }
        }
        Ok(())
    }

    fn copy_role(
        &mut self,
        email: &str,
        mut row: TenantUser,
        has_grants: bool,
    ) -> Result<(), CliError> {
        let get = ops::GetTenantUser { tenant: row.tenant_id.clone(), user: email.to_owned() };
        let old = self.find_here(get)?.map(|reply| reply.body.tenant_user);
        row.user_id = email.to_owned();
        row.grants.is_limited = Some(has_grants && !row.is_admin && !row.is_device_admin);
        let written = match old {
            Some(old) if rights(&old) == rights(&row) => Ok("unchanged"),
            Some(_) if !self.options.overwrite => {
                self.report.keep("role", email, "it differs here; --overwrite replaces it");
                return Ok(());
            }
            Some(_) if self.options.dry_run => Ok("changed"),
            None if self.options.dry_run => Ok("created"),
            Some(_) => refusal(self.here.call(ops::UpdateTenantUser(row)))?.map(|_| "changed"),
            None => refusal(self.here.call(ops::AddTenantUser(row)))?.map(|_| "created"),
        };
        match written {
            Ok(action) => self.report.count("role", action),
            Err(why) => self.report.refuse("role", email, &why),
        }
        Ok(())
    }
}

fn has_any(grants: &Grants) -> bool {
    grants.applications.iter().flatten().next().is_some()
        || grants.device_profiles.iter().flatten().next().is_some()
}

/// Returns what a row allows, in a form that can be compared.
fn rights(row: &TenantUser) -> ([bool; 3], BTreeMap<&str, bool>) {
    let applications = row.grants.applications.iter().flatten();
    let applications = applications.map(|one| (one.application_id.as_str(), one.is_read_only));
    let profiles = row.grants.device_profiles.iter().flatten();
    let profiles = profiles.map(|one| (one.device_profile_id.as_str(), false));
    (
        [row.is_admin, row.is_device_admin, row.is_gateway_admin],
        applications.chain(profiles).collect(),
    )
}
