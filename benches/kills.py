#!/usr/bin/env python3
"""Kill nodes while gateways of three kinds send, and look for each uplink in the event log.

Usage: benches/kills.py PROGRAM --nodes 1|3 --kills N --rate N --flood-rate N

Every fifth kill comes during a flood. The result is a line for each kind of gateway. The status is
1 if an uplink is lost that had a PUBACK, or that was sent half a second before the kill. An uplink
is sent once the gateway's socket has taken it. An MQTT Forwarder repeats those without a PUBACK on
its next connection. The package `cryptography` must be installed.
"""

import argparse
import json
import os
import random
import re
import secrets
import struct
import sys
import tempfile
import time
from base64 import b64decode
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

import overload
from overload import GATEWAYS, Fleet, Gateway, Ledger, MqttGateway, Node, Station, UdpGateway

FLOOD_EVERY = 5
ROUND_S = (0.8, 1.6)
SAFE_AFTER_S = 0.5


class Bridge(MqttGateway):
    """An MQTT Forwarder at QoS 1."""

    def __init__(self, node: Node, ledger: Ledger, fleet: Fleet, number: int) -> None:
        super().__init__(node, ledger, fleet, number)
        self.acknowledged: list[int] = []

    def encode(self, frame: bytes, token: int, time_us: int) -> bytes:
        """Write a PUBLISH whose packet identifier is one more than `token`."""
        packet = super().encode(frame, token, time_us)
        body = packet[overload.read_varint(packet, 1)[1] :]
        end = 2 + int.from_bytes(body[:2], "big")
        return overload.mqtt_packet(0x32, body[:end] + struct.pack(">H", token + 1) + body[end:])

    def take(self, data: bytes, at: int) -> int | None:
        if data[at] == 0x40 and at + 4 <= len(data):  # PUBACK
            self.acknowledged.append(int.from_bytes(data[at + 2 : at + 4], "big") - 1)
        return super().take(data, at)


KINDS: list[type[Gateway]] = [UdpGateway, Station, Bridge]


@dataclass
class Connection:
    """A gateway's link, from one start of its node to the next kill."""

    link: Gateway
    # The numbers of its uplinks, by token.
    numbers: list[int] = field(default_factory=list)
    # How many of them were sent at which time.
    sent: list[tuple[float, int]] = field(default_factory=list)
    killed_at: float = float("inf")

    def due(self) -> list[int]:
        """Return the uplinks that were sent long enough before the kill."""
        counts = (count for at, count in self.sent if at <= self.killed_at - SAFE_AFTER_S)
        return self.numbers[: max(counts, default=0)]

    def acknowledged(self) -> list[int]:
        """Return the uplinks that had a PUBACK."""
        tokens = self.link.acknowledged if isinstance(self.link, Bridge) else []
        return [self.numbers[token] for token in tokens]

    def repeat(self, ended: "Connection", frames: list[bytes]) -> None:
        """Send again what the gateway's last connection has left without a PUBACK."""
        if isinstance(self.link, Bridge):
            for number in sorted(set(ended.numbers) - set(ended.acknowledged())):
                self.link.uplinks.append(self.link.encode(frames[number], len(self.numbers), 0))
                self.numbers.append(number)


def serve(connections: list[Connection]) -> None:
    """Serve every link once, and note how far it has come."""
    overload.tick([it.link for it in connections])
    now = time.monotonic()
    for connection in connections:
        connection.sent.append((now, connection.link.sent))


def offer(connections: list[Connection], frames: list[bytes], numbers: range, rate: int) -> None:
    """Hand some uplinks to the gateways on schedule."""
    waiting = []
    time_us = time.monotonic_ns() // 1_000
    for place, number in enumerate(numbers):
        connection = connections[number % GATEWAYS]
        heard_us = (time_us + place * 10**6 // rate) % 2**32
        message = connection.link.encode(frames[number], len(connection.numbers), heard_us)
        connection.numbers.append(number)
        waiting.append((connection.link, message))
    begun, offered = time.monotonic(), 0
    while offered < len(waiting):
        due = min(len(waiting), int((time.monotonic() - begun) * rate))
        for link, message in waiting[offered:due]:
            link.uplinks.append(message)
        offered = due
        serve(connections)


def events(nodes: list[Node], connections: list[Connection]) -> Counter[int]:
    """Read the event log until no node keeps a frame, and count the events of each uplink."""
    found: Counter[int] = Counter()
    after, grown_at = 0, time.monotonic()
    while time.monotonic() - grown_at < overload.QUIET_S:
        serve(connections)
        page = nodes[0].get(f"/api/v1/events?event=up&limit=1000&after={after}") or sys.exit(1)
        payloads = re.findall(r'"data": ?"(.*?)"', page)
        found.update(int.from_bytes(b64decode(it), "little") for it in payloads)
        after = json.loads(page)["next"]
        if payloads or any(kept(node) for node in nodes):
            grown_at = time.monotonic()
    return found


def kept(node: Node) -> int:
    """Return how many frames wait on a node's disk."""
    return int(json.loads(node.get("/api/v1/cluster") or sys.exit(1))["kept"]["frames"])


def report(connections: list[Connection], found: Counter[int]) -> bool:
    """Print the ledger, and return whether it holds."""
    holds = True
    for kind in KINDS:
        own = [it for it in connections if type(it.link) is kind]
        sent = [number for it in own for number in it.numbers[: it.link.sent]]
        due = [number for it in own for number in it.due()]
        acknowledged = [number for it in own for number in it.acknowledged()]
        lost = [sum(it not in found for it in some) for some in (sent, due, acknowledged)]
        print(
            f"{kind.__name__}: lost {lost[0]} of {len(sent)} sent, "
            f"{lost[1]} of {len(due)} older than {SAFE_AFTER_S} s, "
            f"{lost[2]} of {len(acknowledged)} with a PUBACK; "
            f"duplicates {sum(found[it] > 1 for it in sent)}"
        )
        holds &= lost[1] == lost[2] == 0
    return holds


def run(nodes: list[Node], lives: list[ExitStack], args: argparse.Namespace) -> bool:
    """Run all rounds, and return whether the ledger holds."""
    cookie = secrets.token_hex(32)
    lives[0].enter_context(nodes[0].running(cookie))
    nodes[0].command("cluster", "set", "--max-event-bytes=16GiB")
    fleet, ledger = Fleet(nodes[0]), Ledger()
    for node, life in zip(nodes[1:], lives[1:], strict=True):
        life.enter_context(node.running(cookie))
    nodes[0].wait_for_voters()
    draw = random.Random(args.seed)
    rates = [args.rate if (it + 1) % FLOOD_EVERY else args.flood_rate for it in range(args.kills)]
    counts = [int(rate * draw.uniform(*ROUND_S)) for rate in rates]
    frames = fleet.frames(sum(counts))

    def connect(number: int) -> Connection:
        # Each node gets all kinds.
        kind = KINDS[number // len(nodes) % len(KINDS)]
        return Connection(kind(nodes[number % len(nodes)], ledger, fleet, number))

    live, ended, first = [connect(it) for it in range(GATEWAYS)], [], 0
    for rate, count in zip(rates, counts, strict=True):
        overload.connect([it.link for it in live])
        offer(live, frames, range(first, first + count), rate)
        first, victim = first + count, draw.randrange(len(nodes))
        killed_at = time.monotonic()
        lives[victim].close()
        for connection in live[victim :: len(nodes)]:
            connection.killed_at = killed_at
            connection.link.read()
            connection.link.socket.close()
            ended.append(connection)
        lives[victim].enter_context(nodes[victim].running(cookie))
        for number in range(victim, GATEWAYS, len(nodes)):
            old, live[number] = live[number], connect(number)
            overload.connect([live[number].link])
            live[number].repeat(old, frames)
    return report(ended + live, events(nodes, live))


def main() -> None:
    """Measure one case."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("program", type=Path)
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1)
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--rate", type=int, default=1_000, help="uplinks per second")
    parser.add_argument("--flood-rate", type=int, default=48_000, help="the same in a flood")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    for name in [name for name in os.environ if name.startswith("TERN_")]:
        del os.environ[name]

    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        nodes = [Node(Path(folder), args.program.resolve(), it + 1) for it in range(args.nodes)]
        holds = run(nodes, [stack.enter_context(ExitStack()) for _ in nodes], args)
    sys.exit(not holds)


if __name__ == "__main__":
    main()
