//! The calls about logins, invitations, usage and the audit log.

use super::{request, undo};

calls! {
    GetProfile {} => request();
    GetUsage(tenant) => request().at(tenant);
    CreateInvitation(tenant, invitation) => request().at(tenant).field("invitation", invitation);
    ListInvitations(tenant) => request().at(tenant);
    DeleteInvitation(tenant, email) => request().at(tenant).at(email);
    ListKeysOfUser(user) => request().at(user);

    ChangePassword(change) => request().body(change);
    CreatePasswordLink(user, by_mail) => request().at(user).field("byMail", by_mail);
    BeginSecondFactor {} => request();
    ActivateSecondFactor(activation) => request().body(activation);
    RemoveSecondFactor(user, password) => request().at(user).field("password", password.expose());
    ListLogins(user) => request().at(user);
    EndLogins(user, login) => login.iter().fold(request().at(user), |request, id| request.at(id));

    GetLoginOptions {} => request();
    GetLoginSettings {} => request();
    SetLoginSettings(settings) => request().body(settings);
    RedeemSignOn(code) => request().body(code);

    ListAuditRecords {
        cursor, limit, range, tenant_id, actor, object, action, outcome, is_export: _
    } =>
        request()
            .query("cursor", cursor)
            .query("limit", limit)
            .query("start", range.start)
            .query("end", range.end)
            .query("tenantId", tenant_id)
            .query("actor", actor)
            .query("object", object)
            .query("action", action)
            .query("outcome", outcome);
    GetAuditTarget {} => request();
    SetAuditTarget(target) => target.as_ref().map_or_else(undo, |target| request().body(target));
}
