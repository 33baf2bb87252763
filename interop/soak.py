#!/usr/bin/env python3
"""Runs a cluster on disk and long-lived clients under random faults, and watches their resources
(Linux).

Fails if a process ends early, or if a record is lost, duplicated, out of order or from an aborted
transaction. It also fails if the replicas of a partition differ, or if a broker without a fault
stops serving while another broker has one. A run without its faults proves nothing, so it also
fails if a fault cannot be injected, or if no transaction was aborted. The records are checked by
`interop check-records`, so run `cargo build -p milena-interop` first. DIRECTORY keeps the data, the
log of each process, the output of each consumer, faults.log and samples.csv. Memory is the resident
memory without the pages of files, such as the program's code.
"""

import argparse
import collections
import json
import os
import random
import re
import signal
import statistics
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

from embedded import Cluster

INTEROP = Path(__file__).resolve().parents[1] / "target" / "debug" / "interop"
# Record N has the value N and the key N % KEYS. Aborted records have the value -1, which the
# checker reports as a phantom.
KEYS = 100
TICK_SECONDS = 0.25
BROKERS = [1, 2, 3]
PARTITIONS = 4
# Shorter than an operation of the hanging disk below, so that a probe notices a broker that waits
# for the disk of another one.
PROBE_SECONDS = 3
RECOVERY_SECONDS = 60
TOPICS = {
    "idempotent": "-c retention.ms=600000",
    "transactional": "-c retention.ms=600000",
    "compacted": "-c cleanup.policy=compact",
}
FAULTS = [
    "kill {0}",
    "stop {0}",
    "pause {0}",
    "black-hole {0}",
    "partition {0} {1}",
    "partition-clients {0}",
    "delay {0} 300",
    "throttle {0} 20000",
    "disk-full {0}",
    "slow-disk {0} 100",
    "clock-skew {0} 20000",
    "clock-skew {0} -- -20000",
    "intercept Produce lose-response --times 3",
    "intercept EndTxn disconnect --times 3",
    "partition {0} {1} --one-way",
    "slow-disk {0} 5000",
]


class Soak:
    def __init__(self, milena, seconds, rate, seed):
        self.command = [milena, "--data", "data"]
        self.started_at = time.monotonic()
        self.seconds = seconds
        self.records_per_tick = max(1, round(rate * TICK_SECONDS))
        self.random = random.Random(seed)

        self.processes = {}
        self.problems = []
        self.readers = {}  # the arguments of the checker for each consumer or group
        self.samples = collections.defaultdict(list)
        self.addresses, self.probe_partitions = {}, {}  # for each broker
        self.sent = self.faults = self.probes = 0

    def elapsed(self):
        return time.monotonic() - self.started_at

    def is_running(self):
        return self.elapsed() < self.seconds

    def run(self, arguments):
        return subprocess.check_output(self.command + arguments.split(), text=True, timeout=120)

    def spawn(self, name, arguments, output=subprocess.PIPE):
        with open(f"{name}.log", "a") as log:
            return subprocess.Popen(
                self.command + arguments.split(),
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=log,
                text=True,
            )

    def start(self, name, arguments, output=subprocess.PIPE):
        self.processes[name] = self.spawn(name, arguments, output)
        return self.processes[name]

    def start_cluster(self):
        settings = "-X min.insync.replicas=2 -X log.retention.check.interval.ms=10000"
        options = f"--data data --brokers 3 --port 0 --metrics 0 {settings}".split()
        cluster = Cluster(self.command[0], options, log="cluster.log")
        self.processes["cluster"] = cluster
        self.addresses = dict(zip(BROKERS, cluster.bootstrap.split(","), strict=True))

        for topic, cleanup in TOPICS.items():
            self.run(f"topics create -t {topic} -p {PARTITIONS} -r 3 -c segment.ms=60000 {cleanup}")

        self.run("topics create -t probe -p 3 -r 1 -c min.insync.replicas=1")
        partitions = json.loads(self.run("topics describe probe --json"))["partitions"]
        self.probe_partitions = {
            partition["replicas"][0]: partition["partition"] for partition in partitions
        }

    def start_clients(self):
        for topic in TOPICS:
            transactions = (
                "--transactional-id soak --transaction-size 200" if topic == "transactional" else ""
            )
            self.start(
                f"produce-{topic}", f"produce -t {topic} -K : -H padding={'x' * 100} {transactions}"
            )

        for topic, protocol in [("idempotent", "classic"), ("transactional", "consumer")]:
            consume = f"consume -t {topic} -X isolation.level=read_committed"
            self.start_reader(f"consume-{topic}", consume, members=1)
            self.start_reader(
                f"group-{protocol}",
                f"{consume} -g {protocol} -X group.protocol={protocol}",
                members=2,
            )

    def start_reader(self, name, arguments, members):
        # A member that loses its partitions reads its uncommitted records again.
        self.readers[name] = ["--at-least-once"] if members > 1 else []
        for member in range(members):
            with open(f"{name}-{member}.records", "w") as output:
                self.start(f"{name}-{member}", arguments, output)
            self.readers[name].append(output.name)

    def produce(self):
        producers = [self.processes[f"produce-{topic}"] for topic in TOPICS]
        while self.is_running():
            lines = "".join(
                f"{number % KEYS}:{number}\n"
                for number in range(self.sent, self.sent + self.records_per_tick)
            )
            for producer in producers:
                if producer.poll() is None:
                    print(lines, end="", file=producer.stdin, flush=True)
            self.sent += self.records_per_tick
            time.sleep(TICK_SECONDS)

        for topic, producer in zip(TOPICS, producers, strict=True):
            producer.communicate(timeout=180)
            if producer.returncode != 0:
                self.problems.append(f"produce-{topic} failed")

    def inject_faults(self):
        """Runs in a thread of its own, whose exception would end the faults without failing the
        run.
        """
        try:
            self.play_random_faults()
        except Exception as error:
            self.problems.append(f"the faults have ended early: {error!r}")
            raise

    def play_random_faults(self):
        with open("faults.log", "w", buffering=1) as log:
            while self.is_running():
                aborter = self.spawn(
                    "aborter", "produce -t transactional --transactional-id aborter"
                )
                print(-1, file=aborter.stdin, flush=True)

                template = self.random.choice(FAULTS)
                targets = self.random.sample(BROKERS, 2)
                fault = template.format(*targets)
                seconds = self.random.randint(2, 15)
                faulty = [
                    broker
                    for place, broker in zip(["{0}", "{1}"], targets, strict=True)
                    if place in template
                ]

                print(time.strftime("%H:%M:%S", time.gmtime()), fault, f"for {seconds} s", file=log)
                if (
                    subprocess.call(
                        self.command + f"cluster --for {seconds}s {fault}".split(),
                        stdout=log,
                        stderr=log,
                    )
                    == 0
                ):
                    self.faults += 1
                else:
                    self.problems.append(f"the fault `{fault}` was not injected: see faults.log")
                ends_at = time.monotonic() + seconds

                # A fault without a broker intercepts the requests of all brokers.
                for broker in set(BROKERS) - set(faulty or BROKERS):
                    self.probe(broker, PROBE_SECONDS, f"during `{fault}`")

                time.sleep(max(0, ends_at + 5 - time.monotonic()))
                for broker in BROKERS:
                    self.probe(broker, RECOVERY_SECONDS, f"after `{fault}`")

                aborter.send_signal(self.random.choice([signal.SIGINT, signal.SIGKILL]))
                aborter.wait()

    def probe(self, broker, seconds, situation):
        """Writes a record to the partition that only this broker has. It needs no producer id, so
        it depends on no other broker.
        """
        produce = (
            f"-b {self.addresses[broker]} produce -t probe -p {self.probe_partitions[broker]} "
            "-X enable.idempotence=false"
        )
        self.probes += 1
        try:
            with open("probe.log", "a") as log:
                command = [self.command[0], *produce.split()]
                subprocess.run(
                    command,
                    input=b"probe\n",
                    stdout=subprocess.DEVNULL,
                    stderr=log,
                    timeout=seconds,
                    check=True,
                )
        except subprocess.SubprocessError:
            self.problems.append(
                f"broker {broker} did not acknowledge a record within {seconds} s {situation}"
            )

    def sample(self):
        with open("samples.csv", "w", buffering=1) as csv:
            print("seconds,process,memory_kib,files,threads,cpu_seconds", file=csv)
            while self.is_running():
                for name, process in self.processes.items():
                    if process.poll() is None:
                        self.samples[name].append(resources(process.pid))
                        print(int(self.elapsed()), name, *self.samples[name][-1], sep=",", file=csv)
                time.sleep(10)

    def check(self):
        print(f"{self.faults} faults, {self.probes} probes, {self.sent} records for each topic")
        deadline = time.monotonic() + 120
        for name, arguments in self.readers.items():
            self.check_records(name, arguments, deadline)

        Path("compacted.records").write_text(self.run("consume -t compacted -e"))
        self.check_records("compacted", ["--compacted", "compacted.records"], deadline=0)
        if (
            "-1"
            not in self.run(
                "consume -t transactional -e -X isolation.level=read_uncommitted"
            ).split()
        ):
            self.problems.append("the topic `transactional` has no aborted record: see aborter.log")

        for name, process in self.processes.items():
            if not name.startswith("produce") and process.poll() is not None:
                self.problems.append(f"{name} ended early")

    def check_records(self, name, arguments, deadline):
        """Repeats a failed check until the deadline, because a consumer may still lag."""
        command = [INTEROP, "check-records", f"--sent={self.sent}", f"--keys={KEYS}", *arguments]
        while (
            result := subprocess.run(command, capture_output=True, text=True)
        ).returncode != 0 and time.monotonic() < deadline:
            time.sleep(1)

        if result.returncode == 0:
            print(f"{name}: {result.stdout.strip()}")
        else:
            self.problems.append(f"{name} got wrong records: {result.stderr.strip()}")

    def compare_replicas(self):
        """Followers must store the leader's batches unchanged. Each replica is compacted on its
        own, so that topic is left out.
        """
        deadline = time.monotonic() + RECOVERY_SECONDS
        names = [
            f"{topic}-{partition}"
            for topic in ["idempotent", "transactional"]
            for partition in range(PARTITIONS)
        ]
        # A follower may still be catching up, or fetching the marker of a transaction that has
        # timed out.
        while (
            names := [name for name in names if not has_equal_replicas(name)]
        ) and time.monotonic() < deadline:
            time.sleep(1)
        self.problems += [f"the replicas of {name} differ" for name in names]

    def print_resources(self):
        print("the median of each quarter of the run:")
        for name, samples in self.samples.items():
            quarters = [
                samples[len(samples) * n // 4 : len(samples) * (n + 1) // 4] for n in range(4)
            ]
            memory, files, threads = (
                [statistics.median_low(s[column] for s in q) for q in quarters if q]
                for column in range(3)
            )
            print(
                f"{name:24} memory {memory} KiB, files {files}, threads {threads}; "
                f"{samples[-1][3]} s of CPU in all"
            )

    def stop(self):
        for process in reversed(self.processes.values()):
            process.kill()
            process.wait()


def has_equal_replicas(partition):
    """Compares the replicas byte for byte. Retention removes their segments at different times, so
    it begins where all have batches.
    """
    try:
        replicas = [
            read_batches(Path(f"data/broker-{broker}/logs/{partition}")) for broker in BROKERS
        ]
    except FileNotFoundError:  # Retention has just removed a segment.
        return False
    if not all(replicas):
        return False

    start = max(min(batches) for batches in replicas)
    first, *others = (
        {offset: batch for offset, batch in batches.items() if offset >= start}
        for batches in replicas
    )
    return all(other == first for other in others)


def read_batches(replica):
    """Returns the bytes of each batch in the segments of a replica, by its base offset."""
    batches = {}
    for segment in replica.glob("*.log"):
        content = segment.read_bytes()
        position = 0
        while position + 12 <= len(content):
            offset, length = struct.unpack_from(">qI", content, position)
            batches[offset] = content[position : position + 12 + length]
            position += 12 + length
    return batches


def resources(pid):
    status = dict(re.findall(r"(\w+):\s+(\d+)", Path(f"/proc/{pid}/status").read_text()))
    ticks = sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15]))
    return (
        int(status["RssAnon"]),
        len(os.listdir(f"/proc/{pid}/fd")),
        int(status["Threads"]),
        ticks // os.sysconf("SC_CLK_TCK"),
    )


def in_background(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("milena", type=os.path.abspath, help="the path of the command")
    parser.add_argument("directory", help="a new directory")
    parser.add_argument("--minutes", type=int, default=60)
    parser.add_argument("--rate", type=int, default=200, help="records per second for each topic")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()

    if not INTEROP.exists():
        parser.error(f"{INTEROP} is missing: run `cargo build -p milena-interop`")

    os.makedirs(options.directory)
    os.chdir(options.directory)
    os.environ.pop("MILENA_BOOTSTRAP", None)

    soak = Soak(options.milena, options.minutes * 60, options.rate, options.seed)
    try:
        soak.start_cluster()
        soak.start_clients()

        in_background(soak.sample)
        faults = in_background(soak.inject_faults)
        soak.produce()
        faults.join()

        soak.check()
        soak.compare_replicas()
        soak.print_resources()
    finally:
        soak.stop()

    sys.exit("\n".join(soak.problems) or None)


if __name__ == "__main__":
    main()
