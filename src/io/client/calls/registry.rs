//! The calls about tenants, users, applications and gateways.

use super::request;

calls! {
    CreateTenant(tenant) => request().field("tenant", tenant);
    ListTenants(list) => request().queries(list);
    GetTenant(id) => request().at(id);
    UpdateTenant(tenant, version) =>
        request().at(&tenant.id).query("ifUpdatedAt", version).field("tenant", tenant);
    DeleteTenant(id) => request().at(id);
    AddTenantUser(user) => request().at(&user.tenant_id).field("tenantUser", user);
    ListTenantUsers(list) => request().at(&list.tenant_id).queries(list);
    GetTenantUser { tenant, user } => request().at(tenant).at(user);
    UpdateTenantUser(user) =>
        request().at(&user.tenant_id).at(&user.user_id).field("tenantUser", user);
    DeleteTenantUser { tenant, user } => request().at(tenant).at(user);

    CreateUser(user) => request().body(user);
    ListUsers(list) => request().queries(list);
    GetUser(id) => request().at(id);
    UpdateUser(user, version) =>
        request().at(&user.id).query("ifUpdatedAt", version).field("user", user);
    DeleteUser(id) => request().at(id);
    ResetPassword(id) => request().at(id);
    Login { email, password, code } => request()
        .field("email", email)
        .field("password", password.expose())
        .field("code", code.expose());
    Logout {} => request();

    CreateApiKey(key) => request().field("apiKey", key);
    ListApiKeys(list) => request().queries(list);
    DeleteApiKey(id) => request().at(id);

    CreateMqttUser(user) => request().field("mqttUser", user);
    ListMqttUsers(list) => request().queries(list);
    GetMqttUser(name) => request().at(name);
    UpdateMqttUser(user, version) =>
        request().at(&user.name).query("ifUpdatedAt", version).field("mqttUser", user);
    DeleteMqttUser(name) => request().at(name);

    CreateApplication(application) => request().field("application", application);
    ListApplications(list) => request().queries(list);
    GetApplication(id) => request().at(id);
    UpdateApplication(new, version) =>
        request().at(&new.id).query("ifUpdatedAt", version).field("application", new);
    DeleteApplication(id) => request().at(id);

    CreateGateway(gateway) => request().field("gateway", gateway);
    ListGateways(list) => request().queries(list);
    GetGateway(id) => request().at(id);
    UpdateGateway(gateway, version) =>
        request().at(&gateway.gateway_id).query("ifUpdatedAt", version).field("gateway", gateway);
    DeleteGateway(id) => request().at(id);
    ListRelayGateways(list) => request().queries(list);
    GetRelayGateway(tenant, id) => request().at(tenant).at(id);
    UpdateRelayGateway(relay) =>
        request().at(&relay.tenant_id).at(&relay.relay_id).field("relayGateway", relay);
    DeleteRelayGateway(tenant, id) => request().at(tenant).at(id);
    ImportObject(import) => request().body(import);
    ListUnknownGatewaysOfCluster {} => request();
    GetGatewayConfig(id, host) => request().at(id).query("host", host);
    CreateGatewayCredentials(id, wanted) => request().at(id).body(wanted);
    RevokeGatewayCredentials(id, open) => request().at(id).query("open", open);
}
