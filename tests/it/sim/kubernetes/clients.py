"""Clients of Kubernetes' API server and of etcd's members. Runs in the directory with a consumer's files.

write       creates a ConfigMap, and a key at each single member, again and again; one JSON line per acknowledgement
keys        prints etcd's keys of both kinds with their revisions
list QUERY  prints the API server's ConfigMaps in the same form
"""

import base64
import http.client
import itertools
import json
import ssl
import sys
import threading
import time
from pathlib import Path

API_SERVER = "https://127.0.0.1:6443"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
OBJECTS, PLAIN = "/registry/configmaps/default/", "/plain/"
INTERVAL_S = 0.05
PATIENCE_S = 5
FAILURES = (OSError, http.client.HTTPException)


class Server:
    def __init__(self, url):
        self.url, self.connection = url, None

    def connect(self):
        if self.url == API_SERVER:
            context = ssl.create_default_context(cafile="kubernetes/apiserver.crt")
        else:
            context = ssl.create_default_context(cafile="ca.crt")
            context.load_cert_chain("client.crt", "client.key")
        return http.client.HTTPSConnection(self.url.removeprefix("https://"), timeout=PATIENCE_S, context=context)

    def ask(self, path, document=None, status=200):
        headers = {"Content-Type": "application/json"}
        if self.url == API_SERVER:
            headers["Authorization"] = "Bearer " + Path("kubernetes/tokens.csv").read_text().split(",")[0]
        self.connection = self.connection or self.connect()
        try:
            self.connection.request("POST" if document else "GET", path, document and json.dumps(document), headers)
            answer = self.connection.getresponse()
            body = answer.read()
        except FAILURES:
            # The next one reads the files again.
            self.connection.close()
            self.connection = None
            raise
        if answer.status != status:
            raise OSError(f"{answer.status} {body[:200]}")
        return json.loads(body)

    def create(self, name):
        """Returns the new key and its revision."""
        if self.url == API_SERVER:
            made = self.ask(CONFIG_MAPS, {"metadata": {"name": name}, "data": {"name": name}}, 201)
            return OBJECTS + name, int(made["metadata"]["resourceVersion"])
        made = self.ask("/v3/kv/put", {"key": encoded(PLAIN + name), "value": encoded(name)})
        return PLAIN + name, int(made["header"]["revision"])


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def members():
    return Path("endpoints").read_text().strip().split(",")


def write():
    # No name is tried twice, so an acknowledgement belongs to exactly one request.
    numbers, lock, begun = itertools.count(), threading.Lock(), time.monotonic()
    highest = 0

    def keep_writing(url):
        nonlocal highest
        server, last_refusal = Server(url), None
        while url == API_SERVER or url in members():
            with lock:
                name, seen = f"n{next(numbers)}", highest
            try:
                key, revision = server.create(name)
            except FAILURES as error:
                # Each timeout is noted, so that a test can tell one dropped write from an outage.
                if isinstance(error, TimeoutError) or str(error) != last_refusal:
                    print(f"{time.monotonic() - begun:.1f} s: {url}: {error}", file=sys.stderr, flush=True)
                last_refusal = str(error)
            else:
                with lock:
                    highest, last_refusal = max(highest, revision), None
                    at_ms = int((time.monotonic() - begun) * 1000)
                    line = {"by": url, "key": key, "revision": revision, "seen": seen, "at_ms": at_ms}
                    print(json.dumps(line), flush=True)
            time.sleep(INTERVAL_S)

    writers = {}
    while True:
        for url in [API_SERVER, *members()]:
            if url not in writers or not writers[url].is_alive():
                writers[url] = threading.Thread(target=keep_writing, args=[url], daemon=True)
                writers[url].start()
        time.sleep(0.5)


def keys():
    everything = {"key": encoded("/"), "range_end": encoded("0"), "keys_only": True}
    for url in members():
        try:
            found = Server(url).ask("/v3/kv/range", everything).get("kvs", [])
        except FAILURES as error:
            print(f"{url}: {error}", file=sys.stderr)
            continue
        held = {base64.b64decode(pair["key"]).decode(): int(pair["mod_revision"]) for pair in found}
        return {key: revision for key, revision in held.items() if key.startswith((OBJECTS, PLAIN))}
    sys.exit("no member answers")


def listed(query):
    found = [item["metadata"] for item in Server(API_SERVER).ask(CONFIG_MAPS + query)["items"]]
    return {OBJECTS + one["name"]: int(one["resourceVersion"]) for one in found}


print(json.dumps({"write": write, "keys": keys, "list": listed}[sys.argv[1]](*sys.argv[2:])))
