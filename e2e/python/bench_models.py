"""Measures nodes that all load one model. `make bench-models` runs it in the cell of e2e/python/models.sh.

Each node is a process with an agent of its own. Bytes are counted at the switch, with all headers.
"""

import argparse
import contextlib
import http.client
import json
import multiprocessing
import os
import re
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

import torch.distributed as dist

import strake.safetensors
from local_cell import command, daemon, wait_until

MIB = 1 << 20
RANKS, NODES = 8, 6
FILES, TENSOR_MIB = 4, 16
DATA_SHARDS = 4
LARGE, SMALL = "large@v1", "small@v1"
# The interfaces on which bytes arrive from each chunk server, and at the nodes.
FROM_SERVERS, AT_NODES = r"port\d+", "switch"
METRICS_PORT = 9420  # the first agent's port
CASES = "group", "load", "prefetch", "get_tensor"


class Node(NamedTuple):
    number: int
    directory: str  # shared by all nodes


class Run(NamedTuple):
    seconds: float  # until the last node was done
    taken: int  # the bytes that reached the nodes
    sent: int  # bytes that the chunk servers sent, including probes of each other
    hedged: int  # the number of hedged reads
    results: list[int]
    agent_memory: int  # the highest peak, in bytes


def store_model(name: str, mib: int) -> None:
    """Import a model of random bytes, and wait until the cell has read it for its digest."""
    length, shard_of = TENSOR_MIB * MIB, {}
    with tempfile.TemporaryDirectory() as directory:
        for number in range(FILES):
            header = {
                f"{number}.{i}": {"dtype": "U8", "shape": [length], "data_offsets": [i * length, (i + 1) * length]}
                for i in range(mib // FILES // TENSOR_MIB)
            }
            text, shard = json.dumps(header).encode(), f"{number}.safetensors"
            with open(f"{directory}/{shard}", "wb") as file:
                file.write(len(text).to_bytes(8, "little") + text)
                file.writelines([os.urandom(length)] * len(header))
            shard_of.update(dict.fromkeys(header, shard))
        Path(directory, "model.safetensors.index.json").write_text(json.dumps({"weight_map": shard_of}))
        command("dataset", "import", name, directory, "--k", str(DATA_SHARDS), "--m", "2")
    while not re.search("[0-9a-f]{64}", json.dumps(command("tag", "ls", name.partition("@")[0]))):
        time.sleep(1)


def data_by_server(directory: Path) -> list[int]:
    """Return the bytes in each server's data shards. A shard's file is named by its segment, index and generation."""
    return [
        sum(
            min(shard.stat().st_size, shard.stat().st_blocks * 512) for shard in device.glob("**/shards/*")
            if int(shard.name.split("-")[1], 16) < DATA_SHARDS
        )
        for device in directory.glob("device*")
    ]


def received(interfaces: str) -> int:
    return sum(map(int, re.findall(rf"{interfaces}: *(\d+)", Path("/proc/net/dev").read_text())))


def hedged_reads(number: int) -> int:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", METRICS_PORT + number)) as agent:
        agent.request("GET", "/metrics")
        text = agent.getresponse().read().decode()
    return sum(map(int, re.findall(r"^strake_client_hedged_reads_total\S* (\d+)", text, re.MULTILINE)))


def memory(field: str, process: int | str = "self") -> int:
    return int(re.findall(rf"{field}:\s*(\d+) kB", Path(f"/proc/{process}/status").read_text())[0]) << 10


def on_nodes(count: int, work: Callable[[Node], int], cache_mib: int = 0) -> Run:
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory())
        log = stack.enter_context(open(f"{directory}/log", "w"))
        agents = []
        for number in range(count):
            socket = f"{directory}/{number}.sock"
            cache = ["--cache-dir", f"{directory}/{number}", "--cache-size", f"{cache_mib}MiB"] if cache_mib else []
            options = "--socket", socket, "--metrics", f"127.0.0.1:{METRICS_PORT + number}", *cache
            agents.append(stack.enter_context(daemon("agent", "serve", *options, stderr=log)))
            wait_until(Path(socket).exists, "the agent is up")
        with ProcessPoolExecutor(count, multiprocessing.get_context("fork")) as pool:
            began, taken, sent = time.monotonic(), received(AT_NODES), received(FROM_SERVERS)
            results = list(pool.map(as_node, [work] * count, [Node(number, directory) for number in range(count)]))
            peak = max(memory("VmHWM", agent.pid) for agent in agents)
            return Run(
                time.monotonic() - began, received(AT_NODES) - taken, received(FROM_SERVERS) - sent,
                sum(map(hedged_reads, range(count))), results, peak,
            )


def as_node(work: Callable[[Node], int], node: Node) -> int:
    os.environ["STRAKE_AGENT"] = f"{node.directory}/{node.number}.sock"
    # Real nodes cannot take the servers' CPU, and a starved server would cause hedged reads.
    os.nice(19)
    return work(node)


def load_as_group(node: Node) -> int:
    """Return the peak memory of the load beyond its tensors."""
    dist.init_process_group("gloo", f"file://{node.directory}/store", rank=node.number, world_size=RANKS)
    before = memory("VmRSS")
    tensors = strake.safetensors.load(SMALL, group=dist.group.WORLD)
    extra = memory("VmHWM") - before - sum(tensor.nbytes for tensor in tensors.values())
    dist.barrier()
    return extra


# The next three return the bytes that they have read. PyTorch's "meta" device discards the data as it arrives.

def load(node: Node) -> int:
    return sum(tensor.nbytes for tensor in strake.safetensors.load(LARGE, device="meta").values())


def get_tensor(node: Node) -> int:
    total = 0
    for number in range(FILES):
        with strake.safetensors.safe_open(f"{LARGE}/{number}.safetensors", device="meta") as file:
            total += sum(file.get_tensor(key).nbytes for key in file.offset_keys())
    return total


def prefetch(node: Node) -> int:
    return int(command("prefetch", LARGE)["fetched_bytes"])


def report_group(mib: int) -> None:
    run = on_nodes(RANKS, load_as_group)
    print(f"{RANKS} ranks load {mib} MiB as a group in {run.seconds:.1f} s")
    print(f"  taken from the cell: {run.taken / MIB / mib:.3f} times the model (target: at most 1.1)")
    print(f"  memory beyond the tensors: up to {max(run.results) / MIB:.0f} MiB for a rank (target: at most 256), "
          f"and {run.agent_memory / MIB:.0f} MiB for its agent")
    report_traffic(run)


def report_crowd(work: Callable[[Node], int], mib: int, placement: list[int], mbit: int) -> None:
    """Compare the nodes' read rate with the limit that the placement sets.

    That limit is the rate that saturates the link of the server with the most data.
    """
    allowed = mbit * 1e6 / 8 * mib * MIB / max(placement)
    run = on_nodes(NODES, work, cache_mib=2 * mib if work is prefetch else 0)
    rate = sum(run.results) / run.seconds
    print(f"{NODES} nodes read {mib} MiB each with {work.__name__} in {run.seconds:.1f} s, at {rate / MIB:.1f} MiB/s")
    print(f"  one server has {max(placement) / MIB:.0f} of {sum(placement) / MIB:.0f} MiB, "
          f"which allows {allowed / MIB:.1f} MiB/s")
    print(f"  share of that rate: {rate / allowed:.2f} (target for load: at least 0.8)")
    print(f"  taken from the cell: {run.taken / sum(run.results):.3f} times what the nodes read")
    report_traffic(run)


def report_traffic(run: Run) -> None:
    print(f"  {run.hedged} hedged reads, and {(run.sent - run.taken) / MIB:.0f} MiB between the servers", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, required=True, help="the directory with the devices")
    parser.add_argument("--servers", type=int, required=True, help="the number of chunk servers")
    parser.add_argument("--mbit", type=int, required=True, help="the rate of their links")
    parser.add_argument("--store", action="store_true", help="only store the models")
    parser.add_argument("--mib", type=int, default=4096, help="the model's size; the group loads a quarter of that")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES[:2])
    args = parser.parse_args()
    unit = 4 * FILES * TENSOR_MIB
    if args.mib <= 0 or args.mib % unit:
        parser.error(f"--mib must be a positive multiple of {unit}")

    wait_until(
        lambda: sum(server["state"] == "up" for server in command("server", "ls")["servers"] or ()) == args.servers,
        "all servers are up",
    )
    placement = args.dir / "placement.json"
    crowds = [work for work in (load, prefetch, get_tensor) if work.__name__ in args.cases]
    if args.store:
        if crowds:
            store_model(LARGE, args.mib)
            placement.write_text(json.dumps(data_by_server(args.dir)))
        if "group" in args.cases:
            store_model(SMALL, args.mib // 4)
        return
    if "group" in args.cases:
        report_group(args.mib // 4)
    for work in crowds:
        report_crowd(work, args.mib, json.loads(placement.read_text()), args.mbit)


if __name__ == "__main__":
    main()
