"""A random administrator runs the commands that the simulation leaves out.

`--seed`, `--steps` and `--leave-out` choose the walk.
"""

import pytest
from harness.mixed.administrator import described, in_containers, on_loopback
from harness.mixed.administrator.lists import NOT_DRAWN, NOT_SIMULATED, is_below
from harness.services import start_cluster

SHORT_WALK = 40

# Each step has its own limit.
pytestmark = pytest.mark.timeout(0)


@pytest.fixture
def seed(pytestconfig):
    return pytestconfig.getoption("seed")


@pytest.fixture
def walk(pytestconfig, seed):
    def walk(administrator, steps=None):
        steps, left_out = pytestconfig.getoption("steps") or steps, pytestconfig.getoption("leave_out")
        options = f"--seed {seed}" + f" --steps {steps}" * bool(steps) + f" --leave-out '{left_out}'" * bool(left_out)
        administrator.walk(steps, list(filter(None, left_out.split(","))), options)

    return walk


@pytest.mark.long
def test_commands_with_files_agree_with_the_model(own_cluster, walk, seed):
    # With a fourth OSD, each store lacks some PGs.
    walk(on_loopback.FileAdministrator(own_cluster(osds=4), seed), SHORT_WALK)


@pytest.mark.long
def test_model_finds_a_wrong_byte(own_cluster):
    administrator = on_loopback.FileAdministrator(own_cluster(), seed=1)
    administrator.take_step("rbd create")
    (image,) = administrator.model.images
    with administrator.session.opened(image) as handle:
        handle.write(bytes([image.data[777] ^ 1]), 777)
    with pytest.raises(AssertionError, match="1 wrong bytes from 777 to 777"):
        administrator.take_step("rados lspools")
    image.data[777] ^= 1
    administrator.finish()


@pytest.mark.soak("mixed-disks")
def test_commands_with_disks_agree_with_the_model(workspace, hosts, package, walk, seed):
    walk(in_containers.DiskAdministrator(start_cluster(workspace, hosts, package), seed))


@pytest.mark.soak("mixed-commands")
def test_commands_of_other_services_end_and_do_no_harm(own_cluster, walk, seed):
    walk(described.ServiceAdministrator(own_cluster(), seed))


def test_each_command_that_the_simulation_leaves_out_is_drawn_or_has_a_reason(workspace):
    commands = set(described.leaves(workspace))

    def below(groups):
        return {command for command in commands if any(is_below(command, group) for group in groups)}

    decks = on_loopback.DECK, in_containers.DECK, described.make_deck(workspace)
    drawn = {name for deck in decks for name in deck.steps if not name.startswith("(")}
    assert below(NOT_SIMULATED) - drawn == below(NOT_DRAWN)
    assert drawn <= commands
    assert [group for group in NOT_SIMULATED | NOT_DRAWN if not below([group])] == []


def test_each_required_argument_of_a_described_command_has_values(workspace):
    required = {
        (name, described.argument_name(argument))
        for name, command in described.described_commands(workspace).items()
        for argument in command["arguments"]
        if not argument["isOptional"]
    }
    assert required
    assert {each for each in required - set(described.SPECIAL_VALUES) if each[1] not in described.VALUES} == set()
