"""Writes the change log of a busy Kubernetes into a backup store, with a deleted namespace at its end.

usage: week.py FOLDER SEGMENTS    FOLDER is a new source in a store that has a full backup
"""

import os
import subprocess
import sys
import time
from pathlib import Path

SECONDS = 4


def varint(number):
    low = bytes([number & 127 | (128 if number > 127 else 0)])
    return low + (varint(number >> 7) if number > 127 else b"")


def field(tag, content):
    return varint(tag << 3 | 2) + varint(len(content)) + content


def stamp(at):
    return time.strftime("%Y%m%dT%H%M%S.000Z", time.gmtime(at))


def value(metadata=b""):
    content = field(1, field(13, b"owner") + metadata) + field(2, os.urandom(64) * 8)
    return b"k8s\0" + field(2, content)


def changes(number, is_last):
    marked = value(field(9, b""))
    if is_last:
        return [("namespaces/shop", marked), ("secrets/shop/a", None), ("namespaces/shop", None)]
    pod, build = f"pods/web/web-5d9c-{number}", "configmaps/ci/build-{}"
    leases = [(f"leases/kube-node-lease/node-{node}", value()) for node in range(3)]
    builds = [(build.format(number), value()), (build.format(number - 1), None)]
    # Every segment writes a Deployment's status, and each hundredth edits that Deployment.
    web = field(1, b"") + field(2, field(3, b"%08d" % (number // 100) * 64)) + field(3, os.urandom(64))
    kind = field(1, b"apps/v1") + field(2, b"Deployment")
    deployment = ("deployments/web/web", b"k8s\0" + field(1, kind) + field(2, web))
    return [*leases, *builds, deployment, (pod, value()), (pod, marked), (pod, None)]


def main(folder, count):
    manifest = next(folder.parent.glob("*/*/full/*.json"))
    timeline = folder / manifest.parent.parent.name
    begun = int(time.time()) - SECONDS * count
    revision = int(manifest.stem.rsplit("-", 1)[1])
    for name in "full", "log":
        (timeline / name).mkdir(parents=True)
    for end in ".json", ".db.zst":
        os.link(manifest.with_suffix(end), timeline / f"full/{stamp(begun)}-{revision}{end}")
    for number in range(count):
        at, first, content = begun + SECONDS * number, revision + 1, b""
        for key, new in changes(number, number == count - 1):
            revision += 1
            change = field(1, f"/registry/{key}".encode()) + (field(2, new) if new else b"")
            # Without its earliest time, a revision counts as recorded late.
            times = b"\x10" + varint(at * 1000) + b"\x20" + varint(at * 1000)
            message = b"\x08" + varint(revision) + times + field(3, change)
            content += varint(len(message)) + message
        name = f"{revision:019}-{first:019}-{stamp(at)}-{stamp(at + SECONDS)}-{0:016}-{0:08}"
        (timeline / "log" / name).write_bytes(content)
    subprocess.run(["zstd", "-qr", "--rm", timeline / "log"], check=True)


main(Path(sys.argv[1]), int(sys.argv[2]))
