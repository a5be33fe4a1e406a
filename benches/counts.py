#!/usr/bin/env python3
"""Count what one uplink costs a node: instructions, allocations, system calls and switches.

Usage: benches/counts.py PROGRAM [GENERATOR]

Unlike times, these counts repeat on a busy machine. PROGRAM needs its symbols, so build it with
`--profile bench`. GENERATOR is the program whose `bench` command makes the load; PROGRAM itself by
default. Valgrind and strace must be installed. A run takes about a minute.

Context switches and CPU time come from a plain run, and system calls from the same load under
strace. The other counts come from callgrind, at a lower rate. Each uplink has a commit of its own.
"""

import json
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

PORTS = {"gateways": 21700, "mqtt": 21883, "station": 23001, "peers": 26369, "http": 28080}
DEVICES = 500
# Uplinks per second, and seconds.
PLAIN_LOAD = (100, 10)
CALLGRIND_LOAD = (25, 16)
# A stage is all that runs below one of these functions. No stage calls another.
STAGES = {
    "frames and packets": r"^node::machine::Node::handle$",
    "timers": r"^node::machine::Node::handle_timeout$",
    "apply": r"^node::machine::log::<impl .*Node>::apply$",
    "disk": r"^host::storage::commit::<impl .*Database>::commit$",
    "history": r"^host::history::worker::Worker::run::\{\{closure\}\}$",
}
ALLOCATOR = re.compile(r"^_?mi_(malloc|zalloc|realloc)(_aligned)?$")


class Node:
    """A data folder with the devices of `tern bench`."""

    def __init__(self, folder: Path, program: str, generator: str) -> None:
        self.folder, self.program, self.generator = folder, program, generator

    def command(self, *words: str) -> str:
        """Run a command of the generator against this node, and return its output."""
        command = [self.generator, "--json", "--data", "data", *words]
        done = subprocess.run(command, cwd=self.folder, stdout=subprocess.PIPE, check=True)
        return done.stdout.decode()

    def is_ready(self) -> bool:
        """Return whether the node serves."""
        socket = ["--unix-socket", str(self.folder / "data/tern.sock")]
        asked = ["curl", "-sf", "-o", "/dev/null", *socket, "http://tern/health/ready"]
        return subprocess.run(asked, check=False).returncode == 0

    @contextmanager
    def running(self, *wrapper: str) -> Iterator[int]:
        """Run the node, and give its process id."""
        command = [*wrapper, self.program, "--data", "data", "serve", "--region", "EU868"]
        command += [f"--set=listen.{name}=127.0.0.1:{port}" for name, port in PORTS.items()]
        log = self.folder / "log"
        with log.open("w") as output:
            process = subprocess.Popen(command, cwd=self.folder, stdout=output, stderr=output)
        try:
            while not self.is_ready():
                if process.poll() is not None:
                    sys.exit(log.read_text())
                time.sleep(0.1)
            yield process.pid
        finally:
            process.terminate()
            process.wait()

    def load(self, rate: int, seconds: int) -> int:
        """Send uplinks, and return their number. All must arrive."""
        addresses = [f"--udp=127.0.0.1:{PORTS['gateways']}", f"--mqtt=127.0.0.1:{PORTS['mqtt']}"]
        output = self.command("bench", "run", f"--rate={rate}", f"--for={seconds}s", *addresses)
        if not re.search(r'"lost":\s*0\b', output):
            sys.exit(f"uplinks were lost: {output}")
        return rate * seconds


def thread_counts(pid: int) -> Counter[str]:
    """Return the CPU time of a process, and the context switches of its threads by name."""
    counts: Counter[str] = Counter()
    for thread in Path(f"/proc/{pid}/task").iterdir():
        name = (thread / "comm").read_text().strip()
        switches = re.findall(r"ctxt_switches:\s+(\d+)", (thread / "status").read_text())
        counts[f"switches: {name}"] += sum(map(int, switches))
        counts["switches"] += sum(map(int, switches))
        counts["CPU microseconds"] += int((thread / "schedstat").read_text().split()[0]) // 1000
    return counts


def callgrind_counts(profile: Path) -> Counter[str]:
    """Add up a profile. Source: "Callgrind Format Specification" in Valgrind's manual."""
    counts: Counter[str] = Counter()
    callee = None
    for line in profile.read_text().splitlines():
        key, _, value = line.partition("=")
        if key == "cfn":
            callee = value
        elif key == "calls" and callee and ALLOCATOR.match(callee):
            counts["allocations"] += int(value.split()[0])
        elif line[:1].isdigit():
            _, instructions, *_ = [*map(int, line.split()), 0]
            # A line behind `calls` has all costs of the callee. Any other has its function's own.
            if callee is None:
                counts["instructions"] += instructions
            elif stage := stage_of(callee):
                counts[f"instructions: {stage}"] += instructions
            callee = None
    return counts


def stage_of(function: str) -> str | None:
    """Return the stage that this function begins, if there is one."""
    return next((name for name, pattern in STAGES.items() if re.search(pattern, function)), None)


def under_strace(node: Node, pid: int) -> tuple[Counter[str], int]:
    """Return the system calls of a running node under load, and the number of uplinks."""
    summary = node.folder / "calls"
    command = ["strace", "-q", "-f", "-c", "-U", "calls", "-o", str(summary), "-p", str(pid)]
    with subprocess.Popen(command) as strace:
        try:
            uplinks = node.load(*PLAIN_LOAD)
        finally:
            strace.terminate()
    total = summary.read_text().splitlines()[-1].split()[0]
    return Counter({"system calls": int(total)}), uplinks


def under_callgrind(node: Node) -> tuple[Counter[str], int]:
    """Return the counts of a run under callgrind, and the number of its uplinks."""
    options = ["--instr-atstart=no", "--callgrind-out-file=profile"]
    options += ["--compress-strings=no", "--compress-pos=no", "--fair-sched=yes"]
    with node.running("valgrind", "--tool=callgrind", *options) as pid:

        def control(option: str) -> None:
            command = ["callgrind_control", option, str(pid)]
            subprocess.run(command, capture_output=True, check=True)

        control("--instr=on")
        # The first uplinks wait for the translation of their code.
        node.load(CALLGRIND_LOAD[0], 2)
        control("--zero")
        uplinks = node.load(*CALLGRIND_LOAD)
        control("--dump")
        control("--instr=off")
    return callgrind_counts(node.folder / "profile.1"), uplinks


def main(folder: Path) -> None:
    """Print the counts for one uplink as JSON."""
    program, generator = (str(Path(path).resolve()) for path in (sys.argv[1], sys.argv[-1]))
    node = Node(folder, program, generator)
    with node.running() as pid:
        node.command("bench", "setup", f"--devices={DEVICES}")
        # The first uplink of a device changes more than later ones.
        node.load(DEVICES, 2)
        before = thread_counts(pid)
        uplinks = node.load(*PLAIN_LOAD)
        runs = [(thread_counts(pid) - before, uplinks), under_strace(node, pid)]
    runs.append(under_callgrind(node))
    each = {name: round(count / uplinks, 1) for run, uplinks in runs for name, count in run.items()}
    print(json.dumps({name: count for name, count in sorted(each.items()) if count}, indent=2))


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        main(Path(temporary))
