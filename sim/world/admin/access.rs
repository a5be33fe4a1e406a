//! Gives a new user one application and a second factor. Uses each code at two nodes at once
//! (invariant S39), and the application after the right to it is taken away (invariant S26).

use api::wire::{
    ApplicationGrant, Grants, NewUser, SecondFactorActivation, TenantUser, User, UserTenant,
};
use api::{ApiError, CallResult, Credentials, Outcome, ops};
use clock::WallTime;
use secrets::Secret;

use super::{Admin, NAME, Target};
use crate::clocks::Clocks;
use crate::marks::Mark;
use crate::oracle::{AdminStep, CallOutcome};
use crate::sometimes;
use crate::world::operator::TENANT;

/// The secret of the examples in RFC 6238.
const SECRET: [u8; 20] = *b"12345678901234567890";
const STEP_S: u64 = 30;

/// A user of one round.
struct Guest {
    name: String,
    password: String,
}

impl Guest {
    async fn log_in(&self, target: &Target, code: &str) -> CallResult {
        let [password, code] = [&*self.password, code].map(|text| Secret::new(text.to_owned()));
        let login = ops::Login { email: self.name.clone(), password, code };
        target.call_as(Credentials::Anonymous, login.into()).await
    }
}

fn limited_to(applications: &[&str]) -> Grants {
    let grant =
        |name: &&str| ApplicationGrant { application_id: (*name).into(), is_read_only: true };
    let applications = Some(applications.iter().map(grant).collect());
    Grants { applications, device_profiles: None, is_limited: Some(true) }
}

/// Returns the code of the step that the node's clock shows, and that of the next one.
fn codes_at(target: &Target) -> [String; 2] {
    let now = Clocks::current().wall(target.machine.id()).since(WallTime::UNIX_EPOCH).as_secs();
    let app = totp_rs::Builder::new().with_secret(SECRET.to_vec()).build();
    let app = app.expect("the secret is long enough");
    [now, now + STEP_S].map(|seconds| app.generate(seconds).to_string())
}

impl Admin {
    /// Each round has a user of its own, so a call that takes effect late disturbs no other round.
    pub(super) async fn admit_guest(&mut self) {
        let name = format!("guest of {}", self.round_name());
        let user = User { email: name.clone(), is_active: true, ..User::default() };
        let (tenant_id, grants) = (TENANT.to_owned(), limited_to(&[NAME]));
        let tenants = vec![UserTenant { tenant_id, grants, ..UserTenant::default() }];
        let create = ops::CreateUser(NewUser { user, tenants, ..NewUser::default() });
        let Ok(Outcome::UserCreated(created)) = self.target().call(create.into()).await else {
            return;
        };
        let guest = Guest { name, password: created.password };
        if let Ok(Outcome::Login(login)) = guest.log_in(&self.target(), "").await {
            let token = Credentials::Bearer(Secret::new(login.jwt));
            self.try_second_factor(&guest, &token).await;
            self.take_right_away(&guest, &token).await;
        }
        self.target().call(ops::DeleteUser(guest.name).into()).await.ok();
    }

    async fn try_second_factor(&mut self, guest: &Guest, token: &Credentials) {
        let target = self.target();
        let [code, next] = codes_at(&target);
        let secret = totp_rs::Secret::new_stack(SECRET).to_base32();
        let activation = SecondFactorActivation { secret, code, password: guest.password.clone() };
        let reply = target.call_as(token.clone(), ops::ActivateSecondFactor(activation).into());
        let Ok(Outcome::RecoveryCodes(given)) = reply.await else { return };
        for (kind, code) in [("next code", &next), ("recovery code", &given.recovery_codes[0])] {
            let [one, other, later] = [(); 3].map(|()| self.target());
            let both =
                futures_util::future::join(guest.log_in(&one, code), guest.log_in(&other, code));
            let (first, second) = both.await;
            for reply in [first, second, guest.log_in(&later, code).await] {
                let is_refused = matches!(reply, Err(ApiError::Unauthenticated(_)));
                sometimes!(self.record, Mark::CodeRefused, is_refused);
                let code = format!("the {kind} of the {}", guest.name);
                self.report(AdminStep::CodeUsed { code, is_accepted: reply.is_ok() });
            }
        }
    }

    async fn take_right_away(&mut self, guest: &Guest, token: &Credentials) {
        let target = self.target();
        self.read_application(&target, guest, token).await;
        let update = ops::UpdateTenantUser(TenantUser {
            tenant_id: TENANT.to_owned(),
            user_id: guest.name.clone(),
            grants: limited_to(&[]),
            ..TenantUser::default()
        });
        let reply = self.target().call(update.into()).await;
        let outcome = if reply.is_ok() { CallOutcome::Done } else { CallOutcome::Unknown };
        self.report(AdminStep::LoggedOut(guest.name.clone(), outcome));
        for machine in self.machines.clone() {
            let target = self.target_at(machine);
            self.read_application(&target, guest, token).await;
        }
    }

    async fn read_application(&self, target: &Target, guest: &Guest, token: &Credentials) {
        let reply = target.call_as(token.clone(), ops::GetApplication(NAME.into()).into()).await;
        let is_hidden = matches!(reply, Err(ApiError::NotFound(_)));
        sometimes!(self.record, Mark::RightEnded, is_hidden);
        if is_hidden || reply.is_ok() {
            let (login, node) = (guest.name.clone(), target.machine.name().to_owned());
            self.report(AdminStep::TokenUsed { login, node, is_accepted: !is_hidden });
        }
    }
}
