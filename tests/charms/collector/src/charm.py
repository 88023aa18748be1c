"""Takes in what the principal publishes on cos-agent. The hook fails on anything that COS would drop or rename."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from cosl import DashboardPath40UID, JujuTopology, LZMABase64
from cosl.rules import Rules

HOME = Path("/var/lib/collector")
REQUIRED = {"metrics_scrape_jobs", "metrics_alert_rules", "log_alert_rules", "log_slots", "dashboards"}


def ask(tool: str, *arguments: str) -> Any:
    return json.loads(subprocess.check_output([tool, "--format=json", *arguments]))


def topology(unit: str) -> JujuTopology:
    application = unit.partition("/")[0]
    return JujuTopology(os.environ["JUJU_MODEL_NAME"], os.environ["JUJU_MODEL_UUID"], application, unit)


def keep_rules(published: dict[str, Any]) -> None:
    """The library gives a rule the collector's own labels, and a group its prefix, unless they have theirs."""
    own = topology(os.environ["JUJU_UNIT_NAME"])
    rules = Rules("promql", own)
    rules.add(published, group_name_prefix=own.identifier)
    assert rules.as_dict() == published, rules.as_dict()
    (HOME / "rules.json").write_text(json.dumps(rules.as_dict()))


def keep_dashboard(encoded: str) -> None:
    dashboard = json.loads(LZMABase64.decompress(encoded))
    assert DashboardPath40UID.is_valid(dashboard["uid"]), dashboard["uid"]
    (HOME / "dashboard.json").write_text(json.dumps(dashboard))


def scrape(jobs: list[dict[str, Any]], principal: str) -> None:
    options = ask("config-get")
    for group in (group for job in jobs for group in job["static_configs"]):
        group["labels"] = topology(principal).label_matcher_dict | {"juju_unit": principal}
    settings = {
        "global": {"scrape_interval": "3s"},
        "scrape_configs": jobs,
        "remote_write": [{"url": options["send-to"], "queue_config": {"batch_send_deadline": "1s"}}],
    }
    (HOME / "prometheus.json").write_text(json.dumps(settings))
    flags = f"--config.file={HOME}/prometheus.json --storage.tsdb.path={HOME}/data --web.listen-address=127.0.0.1:9090"
    service = f"[Service]\nExecStart={options['program']} {flags}\nTimeoutStopSec=3\n"
    Path("/etc/systemd/system/collector.service").write_text(service)
    subprocess.run(["systemctl", "daemon-reload"], check=True)
    subprocess.run(["systemctl", "restart", "collector"], check=True)


def main() -> None:
    principal = os.environ.get("JUJU_REMOTE_UNIT")
    text = principal and ask("relation-get", "-", principal).get("config")
    if not principal or not text:
        return
    config = json.loads(text)
    assert REQUIRED <= config.keys(), config.keys()
    HOME.mkdir(parents=True, exist_ok=True)
    keep_rules(config["metrics_alert_rules"])
    (dashboard,) = config["dashboards"]
    keep_dashboard(dashboard)
    scrape(config["metrics_scrape_jobs"], principal)
    (HOME / "published").write_text(text)


main()
