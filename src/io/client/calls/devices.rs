//! The calls about devices, their profiles, channel plans, join servers, partners and codecs.

use super::request;

calls! {
    CreateDeviceProfile(profile) => request().field("deviceProfile", profile);
    ListDeviceProfiles(list, model) => request().queries(list).query("deviceId", model);
    GetDeviceProfile(id) => request().at(id);
    UpdateDeviceProfile(profile, version) =>
        request().at(&profile.id).query("ifUpdatedAt", version).field("deviceProfile", profile);
    DeleteDeviceProfile(id) => request().at(id);

    CreateChannelPlan(plan) => request().field("channelPlan", plan);
    ListChannelPlans { query, frequencies } =>
        request().queries(query).query("frequencies", frequencies);
    GetChannelPlan(name) => request().at(name);
    UpdateChannelPlan(plan, version) =>
        request().at(&plan.name).query("ifUpdatedAt", version).field("channelPlan", plan);
    DeleteChannelPlan(name) => request().at(name);
    ListRelays(list) => request().queries(list);
    AddRelayDevice(relay, device) => request().at(relay).field("deviceDevEui", device);
    RemoveRelayDevice(relay, device) => request().at(relay).at(device);
    ListRelayDevices(relay, list) => request().at(relay).queries(list);
    ListRelayReports(relay) => request().at(relay);
    CreateJoinServer(server) => request().field("joinServer", server);
    ListJoinServers(query) => request().queries(query);
    GetJoinServer(name) => request().at(name);
    UpdateJoinServer(server, version) =>
        request().at(&server.name).query("ifUpdatedAt", version).field("joinServer", server);
    DeleteJoinServer(name) => request().at(name);
    TestJoinServer(name) => request().at(name);
    CreateRoamingPartner(partner) => request().field("roamingPartner", partner);
    ListRoamingPartners(query) => request().queries(query);
    GetRoamingPartner(id) => request().at(id);
    UpdateRoamingPartner(partner, version) => request()
        .at(&partner.net_id)
        .query("ifUpdatedAt", version)
        .field("roamingPartner", partner);
    DeleteRoamingPartner(id) => request().at(id);
    GetGatewayMetrics(id, graph) => request()
        .at(id)
        .query("start", graph.range.start)
        .query("end", graph.range.end)
        .query("last", graph.range.last.map(|last| format!("{}s", last.as_secs())))
        .query("aggregation", graph.resolution);

    TryCodec(trial) => request().body(trial);
    RedecodeHistory(order) => request().body(order);

    CreateDevice(device) => request().field("device", device);
    ListDevices(list) => request().queries(list);
    FindDevices { query, state, battery, silent_for_s, with_values } => request()
        .queries(query)
        .query("state", state)
        .query("battery", battery)
        .query("silentFor", silent_for_s)
        .query("withValues", with_values);
    GetDevice(device) => request().at(device);
    GetDeviceState(device) => request().at(device);
    UpdateDevice(device, version) =>
        request().at(&device.dev_eui).query("ifUpdatedAt", version).field("device", device);
    DeleteDevice(device) => request().at(device);

    CreateDeviceKeys(keys) => request().at(&keys.dev_eui).field("deviceKeys", keys);
    GetDeviceKeys(device) => request().at(device);
    UpdateDeviceKeys(keys, version) =>
        request().at(&keys.dev_eui).query("ifUpdatedAt", version).field("deviceKeys", keys);
    FlushDevNonces(device) => request().at(device);
    ActivateDevice(session) => request().at(&session.dev_eui).field("deviceActivation", session);
    GetActivation(device) => request().at(device);
    DeactivateDevice(device) => request().at(device);
    GetRandomDevAddr(device) => request().at(device);
    GetNextFCntDown(device) => request().at(device);
    ForceRejoin { device, request: rejoin } => request().at(device).body(rejoin);

    GetSummary(tenant) => request().query("tenantId", tenant);
    MoveDevices(batch) => request().body(batch);
    DeleteDevices(batch) => request().body(batch);
    ImportDevices(batch) => request().body(batch);
    ExportDevices(export) => request()
        .query("tenantId", &export.tenant_id)
        .query("applicationId", &export.application_id)
        .query("keys", export.keys)
        .query("sessions", export.sessions)
        .query("from", &export.from);
}
