"""Steps for the commands of file systems, S3 and the dashboard. Their arguments come from the program's description.

These have no model, so only what holds for every command is judged. A new command of these groups is drawn by itself.
"""

from ...description import all_commands
from ...s3 import s3_client
from .drawing import Deck
from .lists import is_below
from .on_loopback import LoopbackAdministrator

GROUPS = ("fs", "s3", "dashboard")
# Those that make what the others need.
CREATING = ("create", "set", "authorize", "clone")
USERS = ("ann", "bob")
FILE_SYSTEMS = ("one",) * 15 + ("two",)
# The values of each positional argument or option. A required one must be here. An optional one is used if it is.
VALUES = {
    **dict.fromkeys(("fs", "vol-name"), FILE_SYSTEMS),
    **dict.fromkeys(("subvolume", "clone"), ("v", "v", "w")),
    **dict.fromkeys(("group", "--group-name", "--target-group-name"), ("g", "g", "h")),
    **dict.fromkeys(("name", "login", "id", "token"), USERS),
    **dict.fromkeys(("size", "--size", "--max-size"), (1 << 20, 1 << 30)),
    **dict.fromkeys(("rank", "pin-setting", "number", "--max-objects"), (0, 1)),
    **dict.fromkeys(("access-key", "--access-key"), ("KEY1KEY1KEY1KEY1KEY1", "KEY2KEY2KEY2KEY2KEY2")),
    "--secret-key": ("secret" * 6,),
    "--expires": ("1h", "90d"),
    "snapshot": ("s", "s", "t"),
    "key": ("k", "l"),
    "value": (1, 60),
    "variable": ("max_mds", "session_timeout"),
    "entity": ("client.ann", "client.bob", "client.admin"),
    "capabilities": (("/", "rw"), ("/volumes", "r")),
    "pin-type": ("export", "distributed"),
    "--data-pool": ("rbd", "none"),
}
# Where a name means something else.
SPECIAL_VALUES = {
    ("fs volume create", "name"): FILE_SYSTEMS,
    ("fs set", "value"): (1, 1, 0),
    ("fs authorize", "entity"): ("client.ann", "client.bob"),
    ("fs client evict", "id"): ("id=1", "id=4242"),
}
UNUSED_FLAGS = ("--help", "--version", "--pretty-format")


def leaves(workspace):
    """The description of each command that runs something, by its name."""
    commands = {" ".join(words[1:]): command for words, command in all_commands(workspace).items()}
    return {name: each for name, each in commands.items() if not each.get("subcommands") and "help" not in name.split()}


def described_commands(workspace):
    """The commands whose steps are made from their descriptions."""
    commands = leaves(workspace).items()
    in_groups = {name: each for name, each in commands if any(is_below(name, group) for group in GROUPS)}
    return {name: each for name, each in in_groups.items() if name not in own_steps.steps}


def argument_name(argument):
    return argument["valueName"] if argument["kind"] == "positional" else f"--{argument['preferredName']['name']}"


def draw_arguments(a, command):
    words = []
    for argument in command["arguments"]:
        name, is_positional = argument_name(argument), argument["kind"] == "positional"
        if argument["kind"] == "flag":
            words += [name] * (name not in UNUSED_FLAGS and argument["shouldDisplay"] and a.chance(0.3))
        elif not argument["isOptional"] or (name in VALUES and a.chance(0.7 if is_positional else 0.15)):
            value = a.pick(*SPECIAL_VALUES.get((a.command, name)) or VALUES[name])
            words += [name] * (not is_positional) + list(value if isinstance(value, tuple) else [value])
    return words


def make_deck(workspace):
    deck = Deck(own_steps)
    for name, command in described_commands(workspace).items():

        @deck.add(name, weight=3 if name.split()[-1] in CREATING else 1)
        def step(a, command=command):
            arguments = draw_arguments(a, command)
            if a.chance(0.15):
                a.interrupt(*arguments)
            a.run(*arguments)

    return deck


own_steps = Deck()


@own_steps.add("mds run", "s3 serve")
def restart_server(a):
    name, kills = a.command.split()[0], a.chance(0.5)
    a.record("done", "after SIGKILL" if kills else "after SIGTERM")
    a.cluster.restart(name, kill=kills)


@own_steps.add("dashboard enable")
def enable_dashboard(a):
    a.run("--listen", "monitor", "--port", a.dashboard_port, *["--generate"] * a.chance(0.5), succeeds=True)


@own_steps.add("dashboard user set", weight=2)
def set_password(a):
    (a.workspace / "password").write_text(a.pick("long enough\n", "long enough\n", "short\n"))
    a.run(a.pick(*USERS), a.pick(*VALUES["entity"]), "-i", "password")


class ServiceAdministrator(LoopbackAdministrator):
    def __init__(self, cluster, seed):
        super().__init__(cluster, make_deck(cluster.workspace), seed)
        self.dashboard_port, s3_address = self.workspace.address().split(":")[1], self.workspace.address()
        for name in "mds", "mds.b", "mds.c":
            cluster.start_daemon(name, "mds", "--name", name)
        cluster.start_daemon("s3", "s3", "serve", "--listen", s3_address, "--metrics-listen", "none")
        self.nacre("fs", "volume", "create", "one")
        # The bucket has the name of a user, because both arguments are called `name`.
        self.s3 = s3_client(f"http://{s3_address}", self.nacre.json("s3", "user", "create", "owner"))
        self.s3.create_bucket(Bucket=USERS[0])
        self.s3.put_object(Bucket=USERS[0], Key="kept", Body=b"kept")

    def finish(self):
        assert self.s3.get_object(Bucket=USERS[0], Key="kept")["Body"].read() == b"kept"
        super().finish()
