//! The calls about queues, multicast groups and firmware updates.

use super::request;

calls! {
    Enqueue { item, flush } =>
        request().at(&item.dev_eui).field("queueItem", item).field("flushQueue", flush);
    GetQueue { device, count_only } => request().at(device).query("countOnly", count_only);
    FlushQueue(device) => request().at(device);
    CancelItem { device, item } => request().at(device).at(item);

    CreateMulticastGroup(group) => request().field("multicastGroup", group);
    ListMulticastGroups(list, dev_eui) => request().queries(list).query("devEui", dev_eui);
    GetMulticastGroup(id) => request().at(id);
    UpdateMulticastGroup(group, version) =>
        request().at(&group.id).query("ifUpdatedAt", version).field("multicastGroup", group);
    DeleteMulticastGroup(id) => request().at(id);
    AddMulticastDevices { group, devices } =>
        request().by(|route| route.path.contains("/v1/")).at(group).field("devEuis", devices);
    RemoveMulticastDevices { group, devices } => request().at(group).field("devEuis", devices);
    AddMulticastGateway { group, gateway } => request().at(group).field("gatewayId", gateway);
    RemoveMulticastGateway { group, gateway } => request().at(group).at(gateway);
    GetMulticastStatus(id) => request().at(id);
    EnqueueMulticast(item) => request().at(&item.multicast_group_id).field("queueItem", item);
    GetMulticastQueue(id) => request().at(id);
    FlushMulticastQueue(id) => request().at(id);

    CreateFuotaDeployment(deployment) => request().field("deployment", deployment);
    ListFuotaDeployments(list) => request().queries(list);
    GetFuotaDeployment { id, without_payload } =>
        request().at(id).query("withoutPayload", without_payload);
    UpdateFuotaDeployment(deployment, version) =>
        request().at(&deployment.id).query("ifUpdatedAt", version).field("deployment", deployment);
    DeleteFuotaDeployment(id) => request().at(id);
    StartFuotaDeployment(id) => request().at(id);
    AddFuotaDevices { deployment, devices } => request().at(deployment).field("devEuis", devices);
    RemoveFuotaDevices { deployment, devices } =>
        request().at(deployment).field("devEuis", devices);
    ListFuotaDevices(id, list) => request().at(id).queries(list);
    AddFuotaGateways { deployment, gateways } =>
        request().at(deployment).field("gatewayIds", gateways);
    RemoveFuotaGateways { deployment, gateways } =>
        request().at(deployment).field("gatewayIds", gateways);
    ListFuotaGateways(id, list) => request().at(id).queries(list);
    GetFuotaEstimate(id) => request().at(id);
    ListFuotaJobs(id) => request().at(id);
}
