#!/usr/bin/env python3
"""Compare the rates of programs: plain, with a JavaScript codec, or with a web hook.

Usage: benches/rates.py plain|codec|hook RATE,RATE,.. PROGRAM..

The programs take turns, five times, each time on a new data folder. The last one makes the load.
Each rate is sent for five seconds. The table has the medians. Latency is counted from the end of
the deduplication window to the MQTT event, or to the request of the web hook.
"""

import asyncio
import json
import re
import sys
import tempfile
import time
from collections import defaultdict
from datetime import datetime
from pathlib import Path
from statistics import median, quantiles

from counts import PORTS, Node

ROUNDS = 5
SECONDS = 5
DEDUPLICATION_MS = 200
HOOK_PORT = 28090
CODEC = """function decodeUplink({ bytes }) {
  const word = (at) => (bytes[at] << 8) | bytes[at + 1];
  return { data: { temperature: word(6) / 100, humidity: bytes[7] / 2, battery: word(2) } };
}"""
ARRIVAL = re.compile(rb'"nsTime":"([^"]+)"')


class Hook(asyncio.Protocol):
    """One connection to a web hook that takes every event, and notes its age in milliseconds."""

    def __init__(self, ages: list[float]) -> None:
        self.ages, self.request = ages, b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.WriteTransport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.request += data
        head, _, body = self.request.partition(b"\r\n\r\n")
        if not re.search(rb"(?i)content-length: %d\b" % len(body), head):
            return
        self.request = b""
        self.transport.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        if found := ARRIVAL.search(body):
            arrived = datetime.fromisoformat(found[1].decode()).timestamp()
            self.ages.append((time.time() - arrived) * 1000)


def set_up(node: Node, kind: str) -> None:
    """Register the fleet, and its codec or web hook."""
    node.command("bench", "setup")
    # The profile and the application have the name of the account.
    name = json.loads((node.folder / "tern-bench.json").read_text())["mqttUser"]
    own = Node(node.folder, node.program, node.program)
    if kind == "codec":
        (node.folder / "codec.js").write_text(CODEC)
        own.command("profile", "update", name, "--codec=codec.js")
    elif kind == "hook":
        options = [f"--application={name}", f"--endpoint=http://127.0.0.1:{HOOK_PORT}/"]
        own.command("integration", "add", "hook", "--events=up", *options)
    # The first uplink of a device changes more than later ones.
    node.load(2000, 1)


def measure(node: Node, pid: int, rate: int, ages: list[float]) -> dict[str, float]:
    """Send one rate, and return its figures."""
    wait_for_hook(ages)
    ages.clear()
    options = [f"--udp=127.0.0.1:{PORTS['gateways']}", f"--mqtt=127.0.0.1:{PORTS['mqtt']}"]
    options += [f"--rate={rate}", f"--for={SECONDS}s", f"--pid={pid}"]
    run = json.loads(node.command("bench", "run", *options))
    wait_for_hook(ages)
    p99 = quantiles(ages, n=100)[-1] if ages else run["eventLatency"]["p99Ms"]
    return {
        "delivered a second": run["deliveredPerSecond"],
        "lost": run["sent"] - len(ages) if ages else run["lost"],
        "p99 ms": round(p99 - DEDUPLICATION_MS),
        "CPU ms": run["cpuMsPerUplink"],
    }


def wait_for_hook(ages: list[float]) -> None:
    """Return when no more requests come."""
    seen = 0
    while seen < len(ages):
        seen = len(ages)
        time.sleep(0.5)


def compare(kind: str, rates: list[int], programs: list[str], ages: list[float]) -> None:
    """Print a line for each rate and program."""
    runs: dict[tuple[int, str], list[dict[str, float]]] = defaultdict(list)
    for program in programs * ROUNDS:
        with tempfile.TemporaryDirectory() as folder:
            node = Node(Path(folder), program, programs[-1])
            with node.running() as pid:
                set_up(node, kind)
                for rate in rates:
                    runs[rate, program].append(measure(node, pid, rate, ages))
                    print(rate, program, runs[rate, program][-1], file=sys.stderr)
    for (rate, program), figures in sorted(runs.items()):
        medians = (f"{key} {median(run[key] for run in figures):g}" for key in figures[0])
        print(f"{kind}, {rate}/s, {program}:", ", ".join(medians))


async def main(kind: str, rates: str, *paths: str) -> None:
    """Serve the web hook during the comparison."""
    ages: list[float] = []
    programs = [str(Path(path).resolve()) for path in paths]
    loop = asyncio.get_running_loop()
    async with await loop.create_server(lambda: Hook(ages), "127.0.0.1", HOOK_PORT):
        await asyncio.to_thread(compare, kind, [*map(int, rates.split(","))], programs, ages)


if __name__ == "__main__":
    if len(sys.argv) < 4 or sys.argv[1] not in ("plain", "codec", "hook"):
        sys.exit(__doc__)
    asyncio.run(main(*sys.argv[1:]))
