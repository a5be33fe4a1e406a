"""Calls each gRPC method and stream as each kind of caller, and compares with the table of rights.

A call that changes something must also leave a record with its caller. The requests are the
examples of the manual. Arguments: see `migration.rs`.
"""

import copy
import glob
import itertools
import json
import re
import subprocess
import sys
import urllib.request

import grpc
from chirpstack_api import api
from google.protobuf import descriptor_pool, json_format, symbol_database

address, password, root = sys.argv[1:]
channel = grpc.insecure_channel(address)
login = api.InternalServiceStub(channel).Login
admin = login(api.LoginRequest(email="admin", password=password)).jwt

# The columns of the table.
LETTERS = "nslvwrgdtWRTOA"
ROLES = {
    "l": {"isLimited": True},
    "v": {},
    "w": {},
    "r": {},
    "g": {"isGatewayAdmin": True},
    "d": {"isDeviceAdmin": True},
    "t": {"isAdmin": True},
}
REFUSALS = ("UNAUTHENTICATED", "PERMISSION_DENIED", "NOT_FOUND")
NO_EFFECT = ("ABORTED", "ALREADY_EXISTS", "FAILED_PRECONDITION", "INVALID_ARGUMENT")
ONLY_COMPUTE = ("GetRandomDevAddr", "GetNextFCntDown")
EXAMPLE = r"((?:`\w+ /\S+`,?\s+)+)takes?\s+`+(?:json)?([^`]+)`"
NOWHERE = "http://127.0.0.1:1/write"
numbers = itertools.count(1)


def rest(method, path, body=None, token=admin):
    data = None if body is None else json.dumps(body).encode()
    headers = {"Authorization": "Bearer " + token}
    request = urllib.request.Request(f"http://{address}{path}", data, headers, method=method)
    try:
        return json.load(urllib.request.urlopen(request))
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{method} {path}: {error.read()}") from None


def form(verb, path):
    return verb.upper() + " " + re.sub(r"{.*?}", "{}", path)


def lines(path):
    with open(f"{root}/src/{path}", encoding="utf-8") as file:
        return [line.split() for line in file if not line.startswith("#")]


table = {form(verb, path): row for row, verb, path in lines("service/api/tests/rights.txt")}
examples = {}
for page in glob.glob(f"{root}/docs/reference/api*.md"):
    with open(page, encoding="utf-8") as file:
        for routes, example in re.findall(EXAMPLE, file.read()):
            for route in re.findall(r"`(\w+) (\S+)`", routes):
                examples[form(*route)] = json.loads(example)


def create(path, **fields):
    """Posts the example of a route. `fields` go into the object that it has."""
    body = copy.deepcopy(examples[form("POST", re.sub(r"/[-0-9a-f]{16,}", "/{}", path))])
    next(one for one in body.values() if isinstance(one, dict)).update(fields)
    return rest("POST", path, body).get("id")


def add_user(name):
    made = rest("POST", "/api/users", {"user": {"email": name, "isActive": True}})
    token = login(api.LoginRequest(email=name, password=made["password"])).jwt
    return {**made, "token": token}


def add_key(letter, **fields):
    return rest("POST", "/api/internal/api-keys", {"apiKey": {"name": letter, **fields}})


users = {letter: add_user(letter) for letter in ["s", *ROLES]}
rest("POST", "/api/tenants/tern/users", {"tenantUser": {"userId": "s", "isAdmin": True}})
observer = add_key("O", isAdmin=True, isReadOnly=True)["token"]


class Tenant:
    """A new tenant with one object of each kind, and the token of each caller."""

    def __init__(self):
        # A cluster has room for few integrations, so the earlier tenants must go.
        for earlier in rest("GET", "/api/tenants?search=acme&limit=99")["result"]:
            rest("DELETE", "/api/tenants/" + earlier["id"])
        number = next(numbers)
        eui, name = f"{number:016x}", f"acme {number}"
        tenant = create("/api/tenants", name=name, canHaveGateways=True)
        packages = {"ts003Version": 1, "ts004Version": 1, "ts005Version": 1}
        more = {"tenantId": tenant, "uplinkInterval": 600, "appLayerParams": packages}
        more["isRelayEd"] = True
        model = {"name": "a", "vendor": {"id": tenant, "name": "b"}}
        profile = create("/api/device-profiles", deviceId=tenant, model=model, **more)
        application = create("/api/applications", tenantId=tenant)
        place = {"applicationId": application, "deviceProfileId": profile}
        create("/api/devices", devEui=eui, **place)
        create(f"/api/devices/{eui}/keys", devEui=eui, genAppKey="44" * 16)
        create(f"/api/devices/{eui}/activate", devEui=eui)
        relay = f"ee{number:014x}"
        relays = create("/api/device-profiles", name="relays", tenantId=tenant, isRelay=True)
        create("/api/devices", devEui=relay, name="relay", **{**place, "deviceProfileId": relays})
        rest("POST", f"/api/relays/{relay}/devices", {"deviceDevEui": eui})
        create("/api/gateways", gatewayId=eui, tenantId=tenant)
        urls = {"http": "eventEndpointUrl", "influxdb": "endpoint", "thingsboard": "server"}
        for kind, field in urls.items():
            create(f"/api/applications/{application}/integrations/{kind}", **{field: NOWHERE})
        group = create("/api/multicast-groups", mcAddr=f"{number:08x}", applicationId=application)
        rest("POST", f"/api/multicast-groups/{group}/devices", {"devEui": eui})
        rest("POST", f"/api/multicast-groups/{group}/gateways", {"gatewayId": eui})
        deployment = create("/api/fuota-deployments", **place)
        user = rest("POST", "/api/users", {"user": {"email": name, "isActive": True}})["id"]
        rest("POST", f"/api/tenants/{tenant}/users", {"tenantUser": {"userId": user}})
        self.tokens = self.admit(tenant, application)
        self.fields = {
            "tenant_id": tenant,
            "application_id": application,
            "device_profile_id": profile,
            "multicast_group_id": group,
            "fuota_deployment_id": deployment,
            "dev_eui": eui,
            "dev_euis": [eui],
            "relay_dev_eui": relay,
            "device_dev_eui": eui,
            "gateway_id": eui,
            "gateway_ids": [eui],
            "user_id": user,
            "email": name,
            "mc_addr": f"{number:08x}",
            **dict.fromkeys(["event_endpoint_url", "endpoint", "server"], NOWHERE),
        }
        self.ids = {
            "Tenant": tenant,
            "User": user,
            "Application": application,
            "DeviceProfile": profile,
            "MulticastGroup": group,
            "Fuota": deployment,
            "Internal": add_key("spare", tenantId=tenant)["id"],
        }

    @staticmethod
    def admit(tenant, application):
        def grant(is_read_only):
            return {"applications": [{"applicationId": application, "isReadOnly": is_read_only}]}

        for letter, role in {**ROLES, "v": grant(True), "w": grant(False)}.items():
            rest("POST", f"/api/tenants/{tenant}/users", {"tenantUser": {"userId": letter, **role}})
        tokens = {letter: user["token"] for letter, user in users.items()}
        for letter, rights in {"W": grant(False), "R": {"isReadOnly": True}, "T": {}}.items():
            tokens[letter] = add_key(letter, tenantId=tenant, **rights)["token"]
        return {**tokens, "O": observer, "A": admin}

    def fill(self, message, service):
        """Makes a request name the objects of this tenant."""
        for field in message.DESCRIPTOR.fields:
            value = self.ids.get(service) if field.name == "id" else self.fields.get(field.name)
            if isinstance(value, list):
                getattr(message, field.name)[:] = value
            elif value:
                setattr(message, field.name, value)
            elif field.message_type and field.message_type.full_name.startswith("api."):
                if hasattr(getattr(message, field.name), "ListFields"):
                    self.fill(getattr(message, field.name), service)

    def request(self, method, route):
        request = symbol_database.Default().GetSymbol(method.input_type.full_name)()
        json_format.ParseDict(examples.get(route, {}), request, ignore_unknown_fields=True)
        # The table has the lists as they are without a filter.
        if not (route.startswith("GET") and "{}" not in route):
            self.fill(request, method.containing_service.name.removesuffix("Service"))
        if method.name in ("GetVendor", "GetDevice"):
            request.id = self.ids["Tenant"]
        if method.name == "ListApiKeys":
            request.tenant_id = self.ids["Tenant"]
        if method.input_type.name == "CreateUserRequest":
            request.ClearField("tenants")
            request.user.email = f"user {next(numbers)}"
        return request


def status(name, request, token):
    """A stream that is still open after a while has let its caller in."""
    metadata, is_stream = [("authorization", "Bearer " + token)] if token else [], "/Stream" in name
    send = channel.unary_stream("/api." + name, lambda one: one.SerializeToString())
    try:
        list(send(request, metadata=metadata, timeout=1 if is_stream else 30))
    except grpc.RpcError as error:
        return "OK" if is_stream and error.code().name == "DEADLINE_EXCEEDED" else error.code().name
    return "OK"


def last_change():
    return rest("GET", "/api/v1/audit?limit=1&outcome=done")["records"][0]


def walk(name, route, tenant):
    """Returns the row of a method, and the tenant for the next one."""
    service, _, own_name = name.partition("/")
    method = descriptor_pool.Default().FindServiceByName("api." + service).methods_by_name[own_name]
    row, changes = "", not route.startswith(("GET", "STREAM")) and own_name not in ONLY_COMPUTE
    for letter in LETTERS:
        before = changes and last_change()
        code = status(name, tenant.request(method, route), tenant.tokens.get(letter))
        assert code in (*REFUSALS, "OK", *NO_EFFECT), (name, letter, code)
        row += "-" if code in REFUSALS else letter
        if changes and code == "OK":
            record = last_change()
            actor = "admin" if letter == "A" else letter
            assert record["id"] != before["id"], f"{name} has left no record"
            assert (record["channel"], record["actorName"]) == ("grpc", actor), (name, record)
            if own_name.startswith(("Delete", "Remove", "Deactivate", "Start")):
                tenant = Tenant()
    return row, Tenant() if changes else tenant


def the_second_factor_comes_as_metadata():
    user = add_user("careful")
    secret = rest("POST", "/api/v1/second-factor/begin", {}, user["token"])["secret"]
    code = subprocess.check_output(["oathtool", "--totp", "-b", secret], text=True).strip()
    body = {"secret": secret, "code": code, "password": user["password"]}
    codes = rest("POST", "/api/v1/second-factor", body, user["token"])["recoveryCodes"]
    request = api.LoginRequest(email="careful", password=user["password"])
    for given, works in [("", False), (codes[0], True), (codes[0], False)]:
        call = login.future(request, metadata=[("tern-code", given)])
        assert (call.exception() is None) == works, (given, call.exception())


methods = [(name, form(verb, path)) for name, verb, path in lines("protocol/proto/routes.txt")]
methods += [(route.split()[1], route) for route in table if route.startswith("STREAM")]
current, wrong = Tenant(), []
for method_name, its_route in methods:
    # Everybody may try a login, so a refusal of the password says nothing about rights.
    if method_name != "InternalService/Login":
        seen, current = walk(method_name, its_route, current)
        if seen != table[its_route]:
            wrong.append(f"{method_name} lets in {seen}, and not {table[its_route]}")
assert not wrong, "\n".join(wrong)
the_second_factor_comes_as_metadata()
