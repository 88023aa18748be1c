"""Makes a backup store older: puts days of a busy cluster's objects before the origin of its only timeline.

usage: age.py SOURCE DAYS    SOURCE is an application's folder, in a directory or among MinIO's files

Only the names are right. The objects are links to real ones, and end two hours before the origin.
"""

import calendar
import os
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path

SEGMENT_SECONDS = 4
SEGMENT_REVISIONS = 8
SEGMENTS_PER_BACKUP = 5400
BACKUPS_PER_DAY = 4


def stamp(at: int) -> str:
    return time.strftime("%Y%m%dT%H%M%S.000Z", time.gmtime(at))


def clone(old: str, new: str, make: Callable[[str, str], object]) -> None:
    # MinIO keeps a small object as a directory with one file.
    if os.path.isdir(old):
        os.mkdir(new)
        make(f"{old}/xl.meta", f"{new}/xl.meta")
    else:
        make(old, new)


def main(source: Path, days: int) -> None:
    (origin,) = source.glob("origin_*")
    _, timeline, point, fingerprint, *parent = origin.name.split("_")
    count = days * BACKUPS_PER_DAY * SEGMENTS_PER_BACKUP
    revision = int(point.split("-")[1]) - count * SEGMENT_REVISIONS
    at = calendar.timegm(time.strptime(point[:15], "%Y%m%dT%H%M%S")) - count * SEGMENT_SECONDS - 7200
    origin.rename(source / "_".join(["origin", timeline, f"{stamp(at)}-{revision}", fingerprint, *parent]))
    os.chdir(source / timeline)
    full = str(max(Path("full").glob("*.json")).with_suffix(""))
    segment = "log/" + max(os.listdir("log"))
    for number in range(count + 1):
        follows_backup = number % SEGMENTS_PER_BACKUP == 0
        if follows_backup:
            for end in ".db.zst", ".json":
                clone(full + end, f"full/{stamp(at)}-{revision}{end}", os.link)
        if number == count:
            return
        revisions = f"{revision + SEGMENT_REVISIONS:019}-{revision + 1:019}"
        name = f"log/{revisions}-{stamp(at)}-{stamp(at + SEGMENT_SECONDS)}-{fingerprint}-{segment[-12:]}"
        # A file system limits the links to one file.
        clone(segment, name, shutil.copy if follows_backup else os.link)
        segment = name
        revision += SEGMENT_REVISIONS
        at += SEGMENT_SECONDS


main(Path(sys.argv[1]), int(sys.argv[2]))
