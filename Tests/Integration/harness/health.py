"""Waits for the health of a cluster. `nacre` is the program, with what it needs to reach that cluster."""

import re

from .processes import CommandError, wait_until

# Seconds. Some checks end only with the next run of a schedule.
RECOVERY_TIMEOUT = 300
# Seconds between two looks, at most. Daemons report no more often.
REPORT_INTERVAL = 5


def wait_for_check(nacre, name, *words):
    """Waits until health has this check, with all these words in its summary or its details."""

    def is_raised():
        checks = nacre.json("health", "detail")["checks"]
        if name not in checks or not all(re.search(rf"\b{re.escape(word)}\b", str(checks[name])) for word in words):
            raise CommandError(checks)
        return True

    wait_until(f"health has {' '.join((name, *words))}", is_raised, longest_pause=REPORT_INTERVAL)


def wait_for_health_ok(nacre):
    """Also waits until all PGs are clean."""

    def is_ok():
        if (health := nacre("health", "detail")) != "HEALTH_OK\n":
            raise CommandError(health)
        return [state["state_name"] for state in nacre.json("status")["pgmap"]["pgs_by_state"]] == ["active+clean"]

    wait_until("health is OK", is_ok, RECOVERY_TIMEOUT, REPORT_INTERVAL)
