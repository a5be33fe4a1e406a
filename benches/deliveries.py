#!/usr/bin/env python3
"""Measure how fast a distant web hook is served, and what idle readers of events cost.

Usage: benches/deliveries.py hook|idle|offline|stalled PROGRAM..

`hook` lets events wait, and then counts how many a second reach a web hook that answers after
50 ms. `idle` compares the CPU time of an uplink with and without 100 integrations of other
applications, and `offline` with and without 1,000 persistent sessions whose clients are away.
`stalled` compares the memory with and without 200 subscribers that do not read. The programs take
turns. The package `cryptography` must be installed.
"""

import argparse
import asyncio
import contextlib
import re
import secrets
import socket
import tempfile
import time
from pathlib import Path

import overload
from overload import (
    GATEWAYS,
    HOST,
    PORTS,
    Fleet,
    Ledger,
    Node,
    Subscriber,
    UdpGateway,
    mqtt_packet,
    mqtt_text,
)

ANSWER_AFTER_S = 0.05
HOOK_EVENTS = 20_000
IDLE_INTEGRATIONS = 100
OFFLINE_SESSIONS = 1_000
RATE = 1_000
IDLE_EVENTS = 5 * RATE
STALLED_SUBSCRIBERS = 200
STALLED_EVENTS = 25 * RATE


class Hook(asyncio.Protocol):
    """One connection of the web hook."""

    def __init__(self, arrivals: list[float], connections: contextlib.ExitStack) -> None:
        self.arrivals, self.connections, self.data = arrivals, connections, b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self.connections.callback(transport.abort)

    def data_received(self, data: bytes) -> None:
        self.data += data
        head, _, body = self.data.partition(b"\r\n\r\n")
        length = re.search(rb"content-length: (\d+)", head)
        if length and len(body) >= int(length[1]):
            self.data = b""
            self.arrivals.append(time.monotonic())
            answer = b"HTTP/1.1 204 No Content\r\n\r\n"
            asyncio.get_running_loop().call_later(ANSWER_AFTER_S, self.transport.write, answer)


def send(node: Node, fleet: Fleet, frames: list[bytes]) -> None:
    """Send uplinks on schedule, and wait until their events are stored."""
    gateways = [UdpGateway(node, Ledger(), fleet, it) for it in range(GATEWAYS)]
    overload.connect(gateways)
    datagrams = [gateways[it % GATEWAYS].encode(frame, 0, it) for it, frame in enumerate(frames)]
    begun, offered = time.monotonic(), 0
    while offered < len(frames):
        due = min(len(frames), int((time.monotonic() - begun) * RATE))
        for number in range(offered, due):
            gateways[number % GATEWAYS].uplinks.append(datagrams[number])
        offered = due
        overload.tick(gateways)
    time.sleep(1)


def add_hook(node: Node, name: str, application: str, port: int) -> None:
    """Add an integration for the uplinks of an application."""
    options = [f"--application={application}", f"--endpoint=http://{HOST}:{port}/", "--events=up"]
    node.command("integration", "add", name, *options)


async def receive(node: Node, listener: socket.socket) -> list[float]:
    """Resume the integration, and return when its events have arrived."""
    arrivals: list[float] = []
    loop = asyncio.get_running_loop()
    with contextlib.ExitStack() as connections:
        await loop.create_server(lambda: Hook(arrivals, connections), sock=listener, backlog=4_096)
        await asyncio.to_thread(node.command, "integration", "resume", "hook")
        async with asyncio.timeout(120):
            while len(arrivals) < HOOK_EVENTS:
                await asyncio.sleep(0.1)
    return arrivals


def hook(node: Node, fleet: Fleet) -> str:
    """Return the rate at which waiting events reach the web hook."""
    with socket.create_server((HOST, 0)) as listener:
        add_hook(node, "hook", fleet.file["applicationId"], listener.getsockname()[1])
        node.command("integration", "pause", "hook")
        send(node, fleet, fleet.frames(HOOK_EVENTS))
        arrivals = asyncio.run(receive(node, listener))
    return f"{len(arrivals) / (arrivals[-1] - arrivals[0]):.0f} events a second"


def cpu_s(node: Node) -> float:
    """Return the CPU time of the node's threads."""
    threads = Path(f"/proc/{node.pid}/task").iterdir()
    return sum(int((it / "schedstat").read_text().split()[0]) for it in threads) / 1e9


def cpu_us(node: Node, fleet: Fleet, frames: list[bytes]) -> int:
    """Let the node come to rest, send uplinks, and return the CPU time of one."""
    time.sleep(3)
    before = cpu_s(node)
    send(node, fleet, frames)
    return round((cpu_s(node) - before) * 1e6 / len(frames))


def idle(node: Node, fleet: Fleet) -> str:
    """Return the CPU time of an uplink without idle integrations, with them, and without again."""
    frames, names = fleet.frames(3 * IDLE_EVENTS), [f"a{it}" for it in range(IDLE_INTEGRATIONS)]

    def micros(part: int) -> int:
        return cpu_us(node, fleet, frames[part * IDLE_EVENTS : (part + 1) * IDLE_EVENTS])

    without = micros(0)
    for name in names:
        node.command("application", "add", name, f"--tenant={fleet.file['tenantId']}")
        add_hook(node, name, name, 9)
    with_them = micros(1)
    for name in names:
        node.command("integration", "delete", name)
    return f"{without} µs without, {with_them} µs with, {micros(2)} µs without"


def leave_session(node: Node, fleet: Fleet, name: str) -> None:
    """Subscribe to the application's events at QoS 1 with a persistent session, and disconnect."""
    login = b"".join(map(mqtt_text, [name, fleet.file["mqttUser"], fleet.file["mqttPassword"]]))
    topic_filter = mqtt_text(f"application/{fleet.file['applicationId']}/device/+/event/up")
    with socket.create_connection((HOST, PORTS["mqtt"] + node.number), timeout=10) as client:
        for packet, answer in [
            (mqtt_packet(0x10, mqtt_text("MQTT") + b"\4\xc0\0\0" + login), b"\x20\2\0\0"),
            (mqtt_packet(0x82, b"\0\1" + topic_filter + b"\1"), b"\x90\3\0\1\1"),
        ]:
            client.sendall(packet)
            if client.recv(len(answer)) != answer:
                raise SystemExit(f"the session {name} is refused")


def offline(node: Node, fleet: Fleet) -> str:
    """Return the CPU time of an uplink without offline sessions, and with them."""
    frames = fleet.frames(2 * IDLE_EVENTS)
    without = cpu_us(node, fleet, frames[:IDLE_EVENTS])
    for number in range(OFFLINE_SESSIONS):
        leave_session(node, fleet, f"away{number}")
    return f"{without} µs without, {cpu_us(node, fleet, frames[IDLE_EVENTS:])} µs with"


def stalled(node: Node, fleet: Fleet) -> str:
    """Return the most memory before and with stalled subscribers, and what one gets afterwards."""
    ledger, late = Ledger(), Ledger()
    gateways: list[overload.Gateway] = [
        UdpGateway(node, ledger, fleet, it) for it in range(GATEWAYS)
    ]
    quick = Subscriber(node, ledger, fleet)
    frames = enumerate(fleet.frames(2 * STALLED_EVENTS))
    uplinks = [gateways[it % GATEWAYS].encode(frame, 0, it * 1_000) for it, frame in frames]

    def peak_mib(first: int) -> int:
        overload.offer(gateways, quick, uplinks[first : first + STALLED_EVENTS], RATE, first)
        for _ in range(int(2 / overload.TICK_S)):
            overload.tick([*gateways, quick])
        return node.peak_rss_mib()

    overload.connect([*gateways, quick])
    without = peak_mib(0)
    slow = [Subscriber(node, late, fleet) for _ in range(STALLED_SUBSCRIBERS)]
    overload.connect(slow)
    with_them = peak_mib(STALLED_EVENTS)
    late.last_event_at = time.monotonic()
    while time.monotonic() - late.last_event_at < 2:
        overload.tick(slow[:1])
    return (
        f"{without} MiB without, {with_them} MiB with; {len(ledger.events)} events for another; "
        f"{len(late.events)} of {STALLED_EVENTS} for one that reads on; "
        f"{ledger.answered} of {ledger.confirmed} confirmed uplinks answered in time"
    )


def main() -> None:
    """Measure one case for each program, several times."""
    cases = {"hook": hook, "idle": idle, "offline": offline, "stalled": stalled}
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("case", choices=cases)
    parser.add_argument("programs", type=Path, nargs="+")
    parser.add_argument("--runs", type=int, default=3)
    args = parser.parse_args()
    for program in args.runs * args.programs:
        with tempfile.TemporaryDirectory() as folder:
            node = Node(Path(folder), program.resolve(), 1)
            with node.running(secrets.token_hex(32)):
                print(f"{program}: {cases[args.case](node, Fleet(node))}", flush=True)


if __name__ == "__main__":
    main()
