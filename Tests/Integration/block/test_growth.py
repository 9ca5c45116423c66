"""The work of commands on images follows what they change. `tools/bench growth` has larger sizes, and the jobs."""

import pytest
from harness.cluster import Cluster
from harness.description import all_commands
from harness.growth import table
from harness.growth.comparison import enlarged, excesses, measure
from harness.growth.counts import OBJECT_KEYS
from harness.growth.scene import AXES, CLONES, IMAGE, POOL, SNAPSHOTS, Scene
from harness.workspace import Workspace

SIZES = {POOL: 50, IMAGE: 8, SNAPSHOTS: 3, CLONES: 3}


def test_each_command_is_measured_or_has_a_reason(workspace):
    leaves = [words[1:] for words, command in all_commands(workspace).items() if not command.get("subcommands")]
    commands = [" ".join(words) + " " for words in leaves if words[0] in ("rbd", "backup")]
    lines = [step.work + " " for step in table.FULL if isinstance(step, table.Row) and isinstance(step.work, str)]
    excluded = tuple(words + " " for group in table.EXCLUDED.values() for words in group)
    unmeasured = [command for command in commands if not any(line.startswith(command) for line in lines)]
    assert [command for command in unmeasured if not command.startswith(excluded)] == []
    assert [words for words in excluded if not any(command.startswith(words) for command in unmeasured)] == []


def costs_at(template, sizes):
    with Workspace() as workspace:
        cluster = Cluster(workspace, monitors=1, is_encrypted=False)
        cluster.start_from_template(template)
        costs = measure(Scene(cluster, sizes), table.SHORT)
        cluster.stop()
        return costs


@pytest.mark.long
def test_work_grows_only_where_it_must(template):
    small = costs_at(template, SIZES)
    large = {axis: costs_at(template, enlarged(SIZES, axis)) for axis in AXES}
    assert [line for axis in AXES for line in excesses(small, large[axis], axis)] == []

    # The counts see a scan of the whole pool.
    listing = table.SHORT[0]
    assert large[POOL][listing][OBJECT_KEYS] - small[listing][OBJECT_KEYS] >= 9 * SIZES[POOL]
