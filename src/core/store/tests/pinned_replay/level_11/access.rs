//! Users, logins, invitations and the audit log at level 11.

use super::*;
use crate::access::{
    AccessCommand, Grants, Identity, Invitation, LocalLogin, Login, LoginSettings, Maker, Proof,
    ProviderUser, SecondFactor, SecondFactorRule,
};
use crate::audit::{AuditCommand, Channel, Origin, Record};
use crate::model::{ApiKey, TenantUser};
use crate::tests::registry::api_key;

const USERS: [(Id, &str); 3] =
    [(ADMIN, "admin"), (Id([21; 16]), "ann@example.org"), (Id([22; 16]), "bob@example.org")];

impl Replay {
    pub(super) fn step_access(&mut self) {
        let ((user_id, email), (_, other_email)) = (self.pick(&USERS), self.pick(&USERS));
        let (tenant_id, key_id) = (self.pick(&[TENANT, OTHER_TENANT]), id(30 + self.draw(3)));
        let command = match self.draw(24) {
            0..3 => {
                let email = self.pick(&[email, email, other_email]);
                let value = User { is_admin: self.one_in(3), ..user(user_id, email) };
                Command::PutUser(self.put(value))
            }
            3 => Command::DeleteUser(user_id),
            4 | 5 => {
                let rights = (!self.one_in(4)).then(|| self.rights());
                Command::SetTenantUser { tenant_id, user_id, rights }
            }
            6 => Command::CreateApiKey(ApiKey {
                maker: Some(Maker { user: Some(user_id), key: None, name: email.into() }),
                expires_at: Some(wall(self.log.now + 9_000)),
                grants: self.rights().grants,
                ..api_key(key_id, Some(tenant_id))
            }),
            7 => Command::DeleteApiKey(key_id),
            8 => AccessCommand::NoteKeyUse(key_id).into(),
            9 => {
                Command::LogOut { user_id, login: id(self.draw(4)), ends: wall(self.log.now + 99) }
            }
            10 | 11 => self.change_audit_log().into(),
            _ => self.access_command(user_id, email, tenant_id).into(),
        };
        let origin = Origin { name: "admin".into(), channel: Channel::Rest, ..Origin::default() };
        let caller = Caller { origin, sealed_fields: vec!["secret".into()] };
        self.propose_for(Some(caller), command);
    }

    fn rights(&mut self) -> TenantUser {
        let application_id = self.pick(&[APPLICATION, OTHER_APPLICATION]);
        let grants = Grants { applications: [(application_id, true)].into(), ..Grants::default() };
        let grants = self.one_in(2).then_some(grants);
        TenantUser { is_admin: self.one_in(3), grants, ..TenantUser::default() }
    }

    fn access_command(&mut self, user_id: Id, email: &str, tenant_id: Id) -> AccessCommand {
        let (id, password) = (id(self.draw(4)), PasswordHash::Sha256([self.draw(9); 32]));
        let current = self.log.state.user(user_id).map_or(0, |user| user.generation);
        let generation = current + u32::from(self.one_in(4));
        let (began_at, ends) = (wall(self.log.now), wall(self.log.now + 9_000));
        let address = "192.0.2.1".to_owned();
        let login = Login { generation, began_at, ends, address, channel: Channel::Page };
        let step = Proof::Step(self.draw(20).into());
        let proof = self.pick(&[None, Some(step), Some(Proof::RecoveryCode(id))]);
        match self.draw(16) {
            0..3 => AccessCommand::LogIn { user_id, id, login, proof },
            3 => AccessCommand::NoteLogin(LocalLogin { user_id, id, login, proof }),
            4 => AccessCommand::EndLogins(user_id),
            5 | 6 => {
                let recovery_codes = [id].into();
                let factor = SecondFactor { secret: sealed(1), last_step: 5, recovery_codes };
                let (factor, login) = (self.one_in(2).then_some(factor), Some(id));
                AccessCommand::SetSecondFactor { user_id, factor, login }
            }
            7 => AccessCommand::SetPasswordOnce(user_id, generation, password),
            8 | 9 => AccessCommand::Invite(Invitation {
                id,
                tenant_id,
                email: email.into(),
                rights: self.rights(),
                secret: [1; 32],
                ends: wall(self.log.now + 900_000),
                maker: Maker { user: Some(ADMIN), key: None, name: "admin".into() },
                is_mailed: self.one_in(2),
            }),
            10 => AccessCommand::Uninvite(id),
            11..14 => {
                let password = self.one_in(2).then_some(password);
                AccessCommand::AcceptInvitation { id, user_id, password }
            }
            14 => AccessCommand::PutProviderUser(ProviderUser {
                id: user_id,
                identity: Identity { issuer: "idp".into(), subject: self.draw(2).to_string() },
                email: email.into(),
                is_verified: self.one_in(2),
                is_admin: self.one_in(2),
                tenants: vec![(tenant_id, self.rights())],
            }),
            _ => AccessCommand::SetLoginSettings(LoginSettings {
                second_factor: SecondFactorRule::Administrators,
                ..LoginSettings::default()
            }),
        }
    }

    fn change_audit_log(&mut self) -> AuditCommand {
        let recent = self.log.state.next_audit_record().saturating_sub(300);
        match self.draw(4) {
            0 => AuditCommand::Add(vec![Record { action: "login".into(), ..Record::default() }]),
            1 => AuditCommand::SetTarget(self.one_in(2).then(|| sealed(1))),
            2 => AuditCommand::NoteDelivery(recent, self.pick(&["", "refused"]).into()),
            _ => {
                // The records that go are part of the outcome, too.
                self.outcome.update(self.log.state.state_hash());
                AuditCommand::Trim(recent)
            }
        }
    }
}
