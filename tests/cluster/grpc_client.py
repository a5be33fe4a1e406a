"""Uses a node as programs written for ChirpStack do. Arguments: see `migration.rs`."""

import http.server
import json
import queue
import socket
import sys
import threading
import urllib.request

import grpc
from chirpstack_api import api, common, integration
from google.protobuf.empty_pb2 import Empty

address, password, sender, udp_port, next_uplink = sys.argv[1:]
channel = grpc.insecure_channel(address)
internal = api.InternalServiceStub(channel)
tenants = api.TenantServiceStub(channel)
applications = api.ApplicationServiceStub(channel)
profiles = api.DeviceProfileServiceStub(channel)
devices = api.DeviceServiceStub(channel)
gateways = api.GatewayServiceStub(channel)
token = internal.Login(api.LoginRequest(email="admin", password=password)).jwt


def call(method, request):
    return method(request, metadata=[("authorization", "Bearer " + token)], timeout=30)


def error_of(action):
    try:
        action()
    except grpc.RpcError as error:
        return error.code().name, error.details()
    raise AssertionError("the call has succeeded")


def rest(method, path, body=None):
    data = body and json.dumps(body).encode()
    headers = {"Authorization": "Bearer " + token}
    request = urllib.request.Request(f"http://{address}{path}", data, headers, method=method)
    return json.load(urllib.request.urlopen(request))


assert call(internal.Profile, Empty()).user.email == "admin"
new_tenant = api.CreateTenantRequest(tenant={"name": "twin", "can_have_gateways": True})
tenant, _ = (call(tenants.Create, new_tenant).id for _ in range(2))
assert call(tenants.List, api.ListTenantsRequest(limit=5000, search="twin")).total_count == 2
new_application = api.CreateApplicationRequest(application={"name": "a", "tenant_id": tenant})
application = call(applications.Create, new_application).id

# Values of 0 mean something, and an update keeps the fields that the message lacks.
script = "function encodeDownlink(input) { return {bytes: [input.data.led_on]} }"
fields = {"name": "p", "tenant_id": tenant, "supports_otaa": True, "payload_codec_script": script}
profile = api.DeviceProfile(payload_codec_runtime="JS", **fields)
profile.id = call(profiles.Create, api.CreateDeviceProfileRequest(device_profile=profile)).id
path = "/api/device-profiles/" + profile.id
rest("PUT", path, {"deviceProfile": {**rest("GET", path)["deviceProfile"], "confirmedTimeout": 77}})
profile = call(profiles.Get, api.GetDeviceProfileRequest(id=profile.id)).device_profile
assert (profile.mac_version, profile.region) == (common.LORAWAN_1_0_0, common.EU868)
profile.description = "changed"
call(profiles.Update, api.UpdateDeviceProfileRequest(device_profile=profile))
stored = rest("GET", path)["deviceProfile"]
assert (stored["description"], stored["confirmedTimeout"]) == ("changed", 77)

gateway = api.Gateway(gateway_id="00000000000000aa", name="g", tenant_id=tenant)
call(gateways.Create, api.CreateGatewayRequest(gateway=gateway))
call(gateways.Update, api.UpdateGatewayRequest(gateway=gateway))
assert call(gateways.List, api.ListGatewaysRequest(limit=9, tenant_id=tenant)).result[0].name == "g"

eui = "00000000000000bb"
place = {"application_id": application, "device_profile_id": profile.id}
device = api.Device(dev_eui=eui, name="d", tags={"room_no": "5"}, **place)
call(devices.Create, api.CreateDeviceRequest(device=device))
keys = api.DeviceKeys(dev_eui=eui, nwk_key="11" * 16)
call(devices.CreateKeys, api.CreateDeviceKeysRequest(device_keys=keys))
read_keys = call(devices.GetKeys, api.GetDeviceKeysRequest(dev_eui=eui)).device_keys
assert read_keys.nwk_key == keys.nwk_key
item = api.DeviceQueueItem(dev_eui=eui, f_port=3, object={"led_on": 7})
call(devices.Enqueue, api.EnqueueDeviceQueueItemRequest(queue_item=item))
queued = call(devices.GetQueue, api.GetDeviceQueueItemsRequest(dev_eui=eui)).result
assert [one.data for one in queued] == [b"\x07"]
for tag, count in (("5", 1), ("6", 0)):
    query = api.ListDevicesRequest(limit=9, application_id=application, tags={"room_no": tag})
    assert call(devices.List, query).total_count == count

missing = error_of(lambda: call(devices.Get, api.GetDeviceRequest(dev_eui="ü%")))
assert missing == ("NOT_FOUND", "there is no device `ü%`"), missing
assert error_of(lambda: devices.Get(api.GetDeviceRequest(dev_eui=eui)))[0] == "UNAUTHENTICATED"
relays = api.RelayServiceStub(channel)
assert call(relays.List, api.ListRelaysRequest(limit=10)).total_count == 0
to_itself = api.AddRelayDeviceRequest(relay_dev_eui=eui, device_dev_eui=eui)
code, reason = error_of(lambda: call(relays.AddDevice, to_itself))
assert code == "INVALID_ARGUMENT" and "isRelay" in reason, reason
certificate = api.GenerateGatewayClientCertificateRequest()
stub = api.GatewayServiceStub(channel)
code, reason = error_of(lambda: call(stub.GenerateClientCertificate, certificate))
assert code == "UNIMPLEMENTED" and "certificates" in reason
huge = api.GetDeviceRequest(dev_eui="0" * 2**21)
assert error_of(lambda: call(devices.Get, huge))[0] == "RESOURCE_EXHAUSTED"

groups = api.MulticastGroupServiceStub(channel)
secrets = {"mc_addr": "01ffff01", "mc_nwk_s_key": "22" * 16, "mc_app_s_key": "33" * 16}
group = api.MulticastGroup(name="m", application_id=application, f_cnt=7, **secrets)
group.id = call(groups.Create, api.CreateMulticastGroupRequest(multicast_group=group)).id
group.group_type, group.class_b_ping_slot_periodicity = api.CLASS_B, 7
call(groups.Update, api.UpdateMulticastGroupRequest(multicast_group=group))
assert call(groups.Get, api.GetMulticastGroupRequest(id=group.id)).multicast_group == group
of_group = {"multicast_group_id": group.id}
member, by = {"dev_eui": eui, **of_group}, {"gateway_id": gateway.gateway_id, **of_group}
call(groups.AddDevice, api.AddDeviceToMulticastGroupRequest(**member))
call(groups.AddGateway, api.AddGatewayToMulticastGroupRequest(**by))
assert call(groups.List, api.ListMulticastGroupsRequest(limit=9, dev_eui=eui)).result[0].name == "m"
assert call(gateways.List, api.ListGatewaysRequest(**of_group)).total_count == 1
item = api.MulticastGroupQueueItem(f_port=2, data=b"on", **of_group)
assert call(groups.Enqueue, api.EnqueueMulticastGroupQueueItemRequest(queue_item=item)).f_cnt == 7
assert call(groups.ListQueue, api.ListMulticastGroupQueueRequest(**of_group)).items[0].data == b"on"
call(groups.FlushQueue, api.FlushMulticastGroupQueueRequest(**of_group))
call(groups.RemoveGateway, api.RemoveGatewayFromMulticastGroupRequest(**by))
call(groups.RemoveDevice, api.RemoveDeviceFromMulticastGroupRequest(**member))
assert call(devices.List, api.ListDevicesRequest(**of_group)).total_count == 0
call(groups.Delete, api.DeleteMulticastGroupRequest(id=group.id))

profile.app_layer_params.MergeFrom(api.AppLayerParams(ts004_version=2, ts005_version=2))
profile.app_layer_params.ts003_version, profile.uplink_interval = 2, 600
call(profiles.Update, api.UpdateDeviceProfileRequest(device_profile=profile))
assert call(profiles.Get, api.GetDeviceProfileRequest(id=profile.id)).device_profile == profile
keys.gen_app_key = "44" * 16
call(devices.UpdateKeys, api.UpdateDeviceKeysRequest(device_keys=keys))
session = {"dev_addr": "010000bb", "nwk_s_enc_key": "55" * 16, "app_s_key": "66" * 16}
call(devices.Activate, api.ActivateDeviceRequest(device_activation={"dev_eui": eui, **session}))

# In base64 the image is longer than other bodies may be.
fuota, image = api.FuotaServiceStub(channel), bytes(range(250)) * 3200
update = api.FuotaDeployment(name="v2", multicast_dr=5, payload=image, **place)
update.id = call(fuota.CreateDeployment, api.CreateFuotaDeploymentRequest(deployment=update)).id
update.on_complete_set_device_tags["fw_version"], update.payload = "2", b""
call(fuota.UpdateDeployment, api.UpdateFuotaDeploymentRequest(deployment=update))
path = "/api/fuota-deployments/" + update.id
rest("PUT", path, rest("GET", path))
stored = call(fuota.GetDeployment, api.GetFuotaDeploymentRequest(id=update.id)).deployment
assert stored.payload == image and stored.on_complete_set_device_tags == {"fw_version": "2"}
of_update = {"fuota_deployment_id": update.id}
members, by = {"dev_euis": [eui], **of_update}, {"gateway_ids": [gateway.gateway_id], **of_update}
call(fuota.AddGateways, api.AddGatewaysToFuotaDeploymentRequest(**by))
assert call(fuota.ListGateways, api.ListFuotaDeploymentGatewaysRequest(limit=9, **of_update)).result
call(fuota.RemoveGateways, api.RemoveGatewaysFromFuotaDeploymentRequest(**by))
call(fuota.RemoveDevices, api.RemoveDevicesFromFuotaDeploymentRequest(**members))
call(fuota.AddDevices, api.AddDevicesToFuotaDeploymentRequest(**members))
assert call(fuota.ListDevices, api.ListFuotaDeploymentDevicesRequest(limit=9, **of_update)).result
call(fuota.StartDeployment, api.StartFuotaDeploymentRequest(id=update.id))
jobs = call(fuota.ListJobs, api.ListFuotaDeploymentJobsRequest(**of_update)).jobs
assert jobs[0].job == "CREATE_MC_GROUP"
listed = call(fuota.ListDeployments, api.ListFuotaDeploymentsRequest(limit=9, tenant_id=tenant))
assert listed.result[0].HasField("started_at")
call(fuota.DeleteDeployment, api.DeleteFuotaDeploymentRequest(id=update.id))

posts = queue.Queue()


class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        posts.put(self.rfile.read(int(self.headers["content-length"])))
        self.send_response(204)
        self.end_headers()


hook = http.server.HTTPServer(("127.0.0.1", 0), Hook)
threading.Thread(target=hook.serve_forever, daemon=True).start()
settings = api.HttpIntegration(
    application_id=call(devices.Get, api.GetDeviceRequest(dev_eui=sender)).device.application_id,
    encoding="PROTOBUF",
    event_endpoint_url=f"http://127.0.0.1:{hook.server_port}",
)
call(applications.CreateHttpIntegration, api.CreateHttpIntegrationRequest(integration=settings))

events = call(internal.StreamDeviceEvents, api.StreamDeviceEventsRequest(dev_eui=sender))
assert [json.loads(next(events).body)["fCnt"] for _ in range(10)] == list(range(3, 13))
frames = call(internal.StreamDeviceFrames, api.StreamDeviceFramesRequest(dev_eui=sender))
assert next(frames).description == "UnconfirmedDataUp"
with socket.socket(type=socket.SOCK_DGRAM) as udp:
    udp.sendto(bytes.fromhex(next_uplink), ("127.0.0.1", int(udp_port)))
live = next(events)
assert (live.description, live.properties["FCnt"]) == ("up", "13")
assert int(live.id.split("-")[0]) == live.time.ToMilliseconds()
uplink = integration.UplinkEvent.FromString(posts.get(timeout=30))
assert (uplink.f_cnt, uplink.device_info.dev_eui) == (13, sender)
assert uplink.tx_info.modulation.lora.bandwidth == 125000 and uplink.rx_info[0].rssi < 0
