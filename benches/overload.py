#!/usr/bin/env python3
"""Offer nodes more uplinks than they can carry, and count what becomes of each.

Usage: benches/overload.py PROGRAM --gateways udp|station|mqtt --nodes 1|3 --rate N --seconds S

The result is one line. The nodes' warnings and errors go to standard error. The package
`cryptography` must be installed.

An uplink is sent once the gateway's socket has taken it. What TCP still holds back when the time is
over stays unsent. The time of an answer counts from the offer, as it does for a device. Airtime
limits the answers too, most of all those of stations.
"""

import argparse
import json
import os
import re
import secrets
import select
import socket
import struct
import subprocess
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from base64 import b64decode, b64encode
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.cmac import CMAC

HOST = "127.0.0.1"
# Each node adds its number.
PORTS = {"gateways": 31700, "mqtt": 31880, "station": 31300, "peers": 31360, "http": 31080}
DEVICES = 20_000
GATEWAYS = 50
# A prime, so that all devices and gateways get their turn.
CONFIRMED_EVERY = 101
FIRST_DEV_ADDR = 0x0200_0000
FREQ_HZ = 868_100_000
# By itself, Linux would grow the buffer until it holds the whole run.
SEND_BUFFER_BYTES = 16 * 1024
TICK_S = 0.005
# The run ends after so long without an event.
QUIET_S = 6
START_S = 60


class Node:
    """A server and its data folder."""

    def __init__(self, folder: Path, program: Path, number: int) -> None:
        self.folder, self.number, self.name = folder, number, f"n{number}"
        self.program = [str(program), "--data", self.name]
        self.log = folder / f"{self.name}.log"
        self.pid = 0

    def command(self, *words: str) -> bytes:
        """Run a command against this node, and return its output."""
        return subprocess.check_output([*self.program, "--json", *words], cwd=self.folder)

    def get(self, path: str) -> str | None:
        """Return a page of this node, if it serves it."""
        asked = ["curl", "-sfm30", "--unix-socket", f"{self.name}/tern.sock", f"http://tern{path}"]
        done = subprocess.run(asked, cwd=self.folder, stdout=subprocess.PIPE, check=False)
        return None if done.returncode else done.stdout.decode()

    @contextmanager
    def running(self, cookie: str) -> Iterator[None]:
        """Run the node. All others join the first."""
        command = [*self.program, "serve", "--region=EU868", f"--cookie={cookie}"]
        command += [f"--name={self.name}@{HOST}"]
        command += [f"--set=listen.{key}={HOST}:{PORTS[key] + self.number}" for key in PORTS]
        if self.number > 1:
            command += [f"--set=cluster.join={HOST}:{PORTS['peers'] + 1}"]
        with self.log.open("w") as output:
            process = subprocess.Popen(command, cwd=self.folder, stdout=output, stderr=output)
        self.pid, deadline = process.pid, time.monotonic() + START_S
        try:
            while self.get("/health/ready") is None:
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(self.log.read_text())
                time.sleep(0.1)
            yield
        finally:
            process.kill()
            process.wait()

    def wait_for_voters(self) -> None:
        """Wait until every member votes."""
        for _ in range(START_S):
            if all(it["votes"] for it in json.loads(self.command("cluster", "status"))["members"]):
                return
            time.sleep(1)
        sys.exit("a member has got no vote")

    def drops(self) -> Counter[str]:
        """Save the metrics, and return by reason what was dropped or refused."""
        text = self.get("/metrics") or sys.exit(f"no metrics: {self.log.read_text()}")
        self.log.with_suffix(".metrics").write_text(text)
        pattern = r"^tern_(dropped|uplinks_refused|udp_receive_drops)_total(\S*) (\d+)$"
        counts: Counter[str] = Counter()
        for name, labels, count in re.findall(pattern, text, re.MULTILINE):
            counts[":".join([name, *re.findall(r'"(.*?)"', labels)])] += int(count)
        return counts

    def peak_rss_mib(self) -> int:
        """Return the most memory that the process has had."""
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) // 1024


class Fleet:
    """The gateways and devices of `tern bench setup`. Source: src/tools/demo/bench/fleet.rs."""

    def __init__(self, node: Node) -> None:
        node.command("bench", "setup", f"--devices={DEVICES}", f"--gateways={GATEWAYS}")
        self.file = json.loads((node.folder / "tern-bench.json").read_text())
        self.secret = Cipher(algorithms.AES(bytes(self.file["secret"])), modes.ECB()).encryptor()
        rights = [f"--tenant={self.file['tenantId']}", "--publish"]
        self.bridge = json.loads(node.command("mqtt-user", "add", "bridge", *rights))

    def derive(self, purpose: int, number: int) -> bytes:
        """Return a key."""
        return self.secret.update((purpose << 32 | number).to_bytes(16, "big"))

    def gateway_eui(self, number: int) -> bytes:
        """Return the EUI of a gateway."""
        return b"\xbe" + self.derive(0, 0)[:3] + struct.pack(">I", 1 << 31 | number)

    def frames(self, count: int) -> list[bytes]:
        """Return uplinks whose payload is their number. Source: LoRaWAN 1.0.4 §4.3.3, §4.4."""
        frames = [b""] * count
        block = struct.Struct("<B5xIIxB").pack
        for device in range(min(DEVICES, count)):
            dev_addr = FIRST_DEV_ADDR + device
            network = CMAC(algorithms.AES(self.derive(1, device)))
            application = Cipher(algorithms.AES(self.derive(2, device)), modes.ECB()).encryptor()
            for fcnt, number in enumerate(range(device, count, DEVICES)):
                mask = int.from_bytes(application.update(block(1, dev_addr, fcnt, 1))[:4], "little")
                mhdr = 0x40 if number % CONFIRMED_EVERY else 0x80
                frame = struct.pack("<BIxHBI", mhdr, dev_addr, fcnt, 1, number ^ mask)
                mic = network.copy()
                mic.update(block(0x49, dev_addr, fcnt, len(frame)) + frame)
                frames[number] = frame + mic.finalize()[:4]
        return frames


class Ledger:
    """What has become of the uplinks."""

    def __init__(self) -> None:
        self.events: Counter[int] = Counter()
        self.last_event_at = 0.0
        # When each DevAddr has offered its confirmed uplink.
        self.asked_at: dict[int, float] = {}
        self.confirmed = self.answered = self.answered_late = 0

    def note_offer(self, number: int) -> None:
        """Start the clock of a confirmed uplink."""
        if number % CONFIRMED_EVERY == 0:
            self.asked_at[FIRST_DEV_ADDR + number % DEVICES] = time.monotonic()
            self.confirmed += 1

    def note_downlink(self, frame: bytes) -> None:
        """Count a downlink if it has the ACK bit."""
        dev_addr, fctrl = struct.unpack_from("<xIB", frame)
        if fctrl & 0x20 and dev_addr in self.asked_at:
            if time.monotonic() - self.asked_at.pop(dev_addr) <= 1:
                self.answered += 1
            else:
                self.answered_late += 1


def varint(number: int) -> bytes:
    """Write a number as MQTT and protobuf do."""
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    """Return a number and its end. Raises IndexError if it is incomplete."""
    if data[at] < 128:
        return data[at], at + 1
    upper, end = read_varint(data, at + 1)
    return upper << 7 | data[at] & 127, end


def field(tag: int, value: int | bytes) -> bytes:
    """Write a protobuf field."""
    if isinstance(value, int):
        return varint(tag << 3) + varint(value % 2**64)
    return varint(tag << 3 | 2) + varint(len(value)) + value


def read_fields(data: bytes) -> dict[int, Any]:
    """Return the first value of each tag of a message that has no fixed-size fields."""
    fields: dict[int, Any] = {}
    at = 0
    while at < len(data):
        key, at = read_varint(data, at)
        number, at = read_varint(data, at)
        fields.setdefault(key >> 3, data[at : at + number] if key & 7 else number)
        at += number if key & 7 else 0
    return fields


def mqtt_packet(header: int, body: bytes) -> bytes:
    """Write an MQTT packet."""
    return bytes([header]) + varint(len(body)) + body


def mqtt_text(text: str) -> bytes:
    """Write an MQTT string, which must be ASCII."""
    return struct.pack(">H", len(text)) + text.encode()


def websocket_frame(body: bytes, opcode: int = 1) -> bytes:
    """Write a frame with a mask of zeros. Source: RFC 6455 §5.2."""
    size = bytes([128 | len(body)]) if len(body) < 126 else struct.pack(">BH", 254, len(body))
    return bytes([128 | opcode]) + size + bytes(4) + body


class Link(ABC):
    """A socket to a node. It never blocks."""

    def __init__(self, node: Node, listener: str, ledger: Ledger) -> None:
        kind = socket.SOCK_DGRAM if listener == "gateways" else socket.SOCK_STREAM
        self.socket, self.ledger = socket.socket(type=kind), ledger
        if kind == socket.SOCK_STREAM:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BUFFER_BYTES)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.connect((HOST, PORTS[listener] + node.number))
        self.socket.setblocking(False)
        self.uplinks: deque[bytes] = deque()
        # Replies, and the rest of a half-written message. They go before the next uplink.
        self.urgent: deque[bytes] = deque()
        self.unread = b""
        self.sent = 0
        self.is_ready = self.is_closed = False

    def fileno(self) -> int:
        """Let `select` take a link."""
        return self.socket.fileno()

    def write(self) -> None:
        """Send as much as the socket takes."""
        with suppress(BlockingIOError, ConnectionError):
            while queue := self.urgent or self.uplinks:
                taken = self.socket.send(queue[0])
                self.sent += queue is self.uplinks
                if rest := queue.popleft()[taken:]:
                    self.urgent.appendleft(rest)

    def read(self) -> None:
        """Handle all that has arrived."""
        try:
            while data := self.socket.recv(65_536):
                data, at = self.unread + data, 0
                while at < len(data) and (end := self.take(data, at)):
                    at = end
                self.unread = data[at:]
        except BlockingIOError:
            return
        except ConnectionError:
            pass
        self.is_closed = True

    @abstractmethod
    def take(self, data: bytes, at: int) -> int | None:
        """Handle one message if it is complete, and return its end."""


class UdpGateway(Link):
    """A Semtech packet forwarder."""

    RXPK = (
        b'{"rxpk":[{"tmst":%d,"chan":0,"rfch":0,"freq":%.1f,"stat":1,"modu":"LORA",'
        b'"datr":"SF7BW125","codr":"4/5","rssi":-60,"lsnr":0,"size":%d,"data":"%b"}]}'
    )
    PULL_INTERVAL_S = 10

    def __init__(self, node: Node, ledger: Ledger, fleet: Fleet, number: int) -> None:
        super().__init__(node, "gateways", ledger)
        self.eui, self.pull_at = fleet.gateway_eui(number), 0.0

    def encode(self, frame: bytes, token: int, time_us: int) -> bytes:
        """Write a PUSH_DATA."""
        rxpk = self.RXPK % (time_us, FREQ_HZ / 1e6, len(frame), b64encode(frame))
        return struct.pack(">BHx", 2, token) + self.eui + rxpk

    def write(self) -> None:
        if time.monotonic() >= self.pull_at:
            self.pull_at = time.monotonic() + self.PULL_INTERVAL_S
            self.urgent.append(b"\2" + secrets.token_bytes(2) + b"\2" + self.eui)
        super().write()

    def take(self, data: bytes, at: int) -> int | None:
        self.is_ready = True
        if data[3] == 3:  # PULL_RESP
            self.ledger.note_downlink(b64decode(json.loads(data[4:])["txpk"]["data"]))
            self.urgent.append(data[:3] + b"\5" + self.eui)
        return len(data)


class Station(Link):
    """A Basics Station."""

    UPDF = (
        '{"msgtype":"updf","MHdr":%d,"DevAddr":%d,"FCtrl":%d,"FCnt":%d,"FOpts":"","FPort":%d,'
        '"FRMPayload":"%s","MIC":%d,"DR":5,"Freq":%d,'
        '"upinfo":{"rctx":0,"xtime":%d,"gpstime":0,"rssi":-60,"snr":0}}'
    )

    def __init__(self, node: Node, ledger: Ledger, fleet: Fleet, number: int) -> None:
        super().__init__(node, "station", ledger)
        self.urgent.append(
            f"GET /gateway/{fleet.gateway_eui(number).hex()} HTTP/1.1\r\nHost: {HOST}\r\n"
            "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
            f"Sec-WebSocket-Key: {b64encode(secrets.token_bytes(16)).decode()}\r\n\r\n".encode()
        )

    def encode(self, frame: bytes, _token: int, time_us: int) -> bytes:
        """Write an `updf`."""
        *header, payload, mic = struct.unpack("<BiBHB4si", frame)
        text = self.UPDF % (*header, payload.hex(), mic, FREQ_HZ, 1 << 48 | time_us)
        return websocket_frame(text.encode())

    def say(self, **message: object) -> None:
        """Send a message ahead of the uplinks."""
        self.urgent.append(websocket_frame(json.dumps(message).encode()))

    def take(self, data: bytes, at: int) -> int | None:
        if data.startswith(b"HTTP", at):
            if b"\r\n\r\n" not in data:
                return None
            self.say(msgtype="version", station="2.0.6", protocol=2)
            return data.index(b"\r\n\r\n") + 4
        size, start = int.from_bytes(data[at + 1 : at + 2], "big"), at + 2
        if size == 126:
            size, start = int.from_bytes(data[start : start + 2], "big"), start + 2
        if start + size > len(data):
            return None
        opcode, body = data[at] & 15, data[start : start + size]
        if opcode == 9:  # Ping
            self.urgent.append(websocket_frame(body, opcode=10))
        elif opcode == 1:  # Text
            message = json.loads(body)
            self.is_ready |= message["msgtype"] == "router_config"
            if message["msgtype"] == "dnmsg":
                self.ledger.note_downlink(bytes.fromhex(message["pdu"]))
                xtime = message["xtime"] + message["RxDelay"] * 1_000_000
                self.say(msgtype="dntxed", diid=message["diid"], xtime=xtime)
        return start + size


class MqttClient(Link):
    """An MQTT 3.1.1 client with one subscription at QoS 0."""

    def log_in(self, user: str, password: str, topic_filter: str) -> None:
        """Connect with a clean session and no keep-alive, and subscribe."""
        login = b"".join(map(mqtt_text, [secrets.token_hex(8), user, password]))
        self.urgent.append(mqtt_packet(0x10, mqtt_text("MQTT") + b"\4\xc2\0\0" + login))
        self.urgent.append(mqtt_packet(0x82, b"\0\1" + mqtt_text(topic_filter) + b"\0"))

    def take(self, data: bytes, at: int) -> int | None:
        try:
            size, start = read_varint(data, at + 1)
        except IndexError:
            return None
        if start + size > len(data):
            return None
        kind, body = data[at] >> 4, data[start : start + size]
        if kind == 9:  # SUBACK
            self.is_ready = body[2] == 0
        elif kind == 3:  # PUBLISH
            self.handle_message(body[2 + int.from_bytes(body[:2], "big") :])
        return start + size

    @abstractmethod
    def handle_message(self, payload: bytes) -> None:
        """Handle a message of the subscription."""


class MqttGateway(MqttClient):
    """A ChirpStack MQTT Forwarder at QoS 0. Source: src/protocol/gateway/mqtt/messages.rs."""

    LORA = field(1, 125_000) + field(2, 7) + field(5, 1)
    TX_INFO = field(4, field(1, FREQ_HZ) + field(2, field(3, LORA)))

    def __init__(self, node: Node, ledger: Ledger, fleet: Fleet, number: int) -> None:
        super().__init__(node, "mqtt", ledger)
        eui = fleet.gateway_eui(number).hex()
        self.topic = f"eu868/gateway/{eui}"
        self.rx_info = field(1, eui.encode()) + field(6, -60) + field(16, 2)
        self.log_in(fleet.bridge["name"], fleet.bridge["password"], f"{self.topic}/command/+")

    def event(self, name: str, payload: bytes) -> bytes:
        """Write a PUBLISH."""
        return mqtt_packet(0x30, mqtt_text(f"{self.topic}/event/{name}") + payload)

    def encode(self, frame: bytes, _token: int, time_us: int) -> bytes:
        """Write an UplinkFrame."""
        rx_info = self.rx_info + field(13, struct.pack(">I", time_us))
        return self.event("up", field(1, frame) + self.TX_INFO + field(5, rx_info))

    def handle_message(self, payload: bytes) -> None:
        downlink = read_fields(payload)
        self.ledger.note_downlink(read_fields(downlink[5])[1])
        ack = field(2, downlink.get(3, 0)) + field(5, field(1, 1)) + field(6, downlink[7])
        self.urgent.append(self.event("ack", ack))


class Subscriber(MqttClient):
    """The application, which counts the `up` events."""

    def __init__(self, node: Node, ledger: Ledger, fleet: Fleet) -> None:
        super().__init__(node, "mqtt", ledger)
        topic_filter = f"application/{fleet.file['applicationId']}/device/+/event/up"
        self.log_in(fleet.file["mqttUser"], fleet.file["mqttPassword"], topic_filter)

    def handle_message(self, payload: bytes) -> None:
        # Parsing the JSON would take too much CPU from the nodes.
        data = b64decode(payload.split(b'"data":"', 1)[1][:8])
        self.ledger.events[int.from_bytes(data, "little")] += 1
        self.ledger.last_event_at = time.monotonic()


Gateway = UdpGateway | Station | MqttGateway
KINDS: dict[str, type[Gateway]] = {"udp": UdpGateway, "station": Station, "mqtt": MqttGateway}


def tick(links: Sequence[Link]) -> None:
    """Serve every open link once."""
    begun, links = time.monotonic(), [link for link in links if not link.is_closed]
    for link in links:
        link.write()
    for link in select.select(links, [], [], 0)[0]:
        link.read()
    time.sleep(max(0, begun + TICK_S - time.monotonic()))


def connect(links: Sequence[Link]) -> None:
    """Wait until the nodes have accepted every link."""
    deadline = time.monotonic() + START_S
    while not all(link.is_ready for link in links):
        if time.monotonic() > deadline or any(link.is_closed for link in links):
            sys.exit("a node has not accepted a gateway or the subscriber")
        tick(links)


def offer(
    gateways: list[Gateway], subscriber: Subscriber, uplinks: list[bytes], rate: int, first: int = 0
) -> None:
    """Hand the uplinks to the gateways on schedule. `first` is the number of the first one."""
    begun, offered = time.monotonic(), 0
    while offered < len(uplinks):
        due = min(len(uplinks), int((time.monotonic() - begun) * rate))
        for number in range(offered, due):
            gateways[number % GATEWAYS].uplinks.append(uplinks[number])
            subscriber.ledger.note_offer(first + number)
        offered = due
        tick([*gateways, subscriber])
    for gateway in gateways:
        gateway.uplinks.clear()


def measure(nodes: list[Node], fleet: Fleet, kind: str, rate: int, seconds: int) -> str:
    """Run the load, and return the result."""
    ledger, frames = Ledger(), fleet.frames(rate * seconds)
    gateways = [KINDS[kind](nodes[it % len(nodes)], ledger, fleet, it) for it in range(GATEWAYS)]
    subscriber = Subscriber(nodes[-1], ledger, fleet)
    links = [*gateways, subscriber]
    connect(links)
    uplinks = [
        gateways[it % GATEWAYS].encode(frame, it // GATEWAYS % 2**16, it * 10**6 // rate % 2**32)
        for it, frame in enumerate(frames)
    ]

    begun = time.monotonic()
    offer(gateways, subscriber, uplinks, rate)
    ended = ledger.last_event_at = time.monotonic()
    per_second = len(ledger.events) / (ended - begun)
    while time.monotonic() - ledger.last_event_at < QUIET_S:
        tick(links)

    sent, delivered = sum(gateway.sent for gateway in gateways), len(ledger.events)
    drops = sum((node.drops() for node in nodes), Counter[str]())
    return (
        f"{kind}, nodes {len(nodes)}: offered {len(uplinks)}, sent {sent}, "
        f"delivered {per_second:.0f}/s, in all {delivered} by {ledger.last_event_at - begun:.1f} s"
        f", lost {sent - delivered}, duplicates {ledger.events.total() - delivered}, "
        f"counted {json.dumps(drops, sort_keys=True)}, "
        f"closed gateways {sum(gateway.is_closed for gateway in gateways)}, "
        f"closed subscribers {subscriber.is_closed:d}, "
        f"answered in 1 s {ledger.answered} of {ledger.confirmed}, later {ledger.answered_late}, "
        f"peak RSS {'+'.join(str(node.peak_rss_mib()) for node in nodes)} MiB"
    )


def main() -> None:
    """Measure one case."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("program", type=Path)
    parser.add_argument("--gateways", choices=KINDS, default="udp")
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1)
    parser.add_argument("--rate", type=int, default=48_000, help="uplinks per second")
    parser.add_argument("--seconds", type=int, default=8)
    parser.add_argument("--keep", type=Path, help="a new folder for data, logs and metrics")
    args = parser.parse_args()
    for name in [name for name in os.environ if name.startswith("TERN_")]:
        del os.environ[name]

    with ExitStack() as stack:
        folder = args.keep or Path(stack.enter_context(tempfile.TemporaryDirectory()), "nodes")
        folder.mkdir()
        nodes = [Node(folder, args.program.resolve(), it + 1) for it in range(args.nodes)]
        cookie = secrets.token_hex(32)
        stack.enter_context(nodes[0].running(cookie))
        fleet = Fleet(nodes[0])
        for node in nodes[1:]:
            stack.enter_context(node.running(cookie))
        nodes[0].wait_for_voters()
        print(measure(nodes, fleet, args.gateways, args.rate, args.seconds), flush=True)
        for node in nodes:
            for line in node.log.read_text().splitlines():
                if re.search(" (WARN|ERROR) ", line):
                    print(f"{node.name}: {line}", file=sys.stderr)


if __name__ == "__main__":
    main()
