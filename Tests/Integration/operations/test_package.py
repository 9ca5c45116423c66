"""The Debian package of tools/package: its contents, its services, and its repository."""

import errno
import os
import re
from pathlib import Path

import pytest
from harness.commands import Command
from harness.workspace import NACRE, TOP, Workspace

NOBODY = 65534


class Package:
    """The package in a new `repository`, and its files in `root`."""

    def __init__(self, workspace):
        self.repository, self.root = workspace / "repository", workspace / "root"
        self.repository.mkdir()
        # With NACRE, it does not build the program.
        Command(workspace, TOP / "tools/package", env={"NACRE": NACRE})("--repository", self.repository)
        (self.path,) = self.repository.glob("nacre_*.deb")
        self.dpkg_deb = Command(workspace, "dpkg-deb")
        self.dpkg_deb("-x", self.path, self.root)
        self.program = self.root / "usr/bin/nacre"
        self.services = {path.name: path.read_text() for path in self.root.glob("lib/systemd/system/nacre*")}

    def field(self, name):
        return self.dpkg_deb("-f", self.path, name).strip()


@pytest.fixture(scope="module")
def package():
    with Workspace() as workspace:
        workspace.path.chmod(0o711)
        yield Package(workspace)


@pytest.fixture
def run(workspace):
    return Command(workspace)


def test_program_has_the_version_of_the_package(package, run):
    assert run(package.program, "--version") == f"nacre {package.field('Version')}\n"


def test_package_names_the_libraries_that_the_program_loads(package, run):
    loaded = ("librocksdb7.8 | librocksdb8.9 | librocksdb9.10", "liblz4-1", "libnghttp2", "libssl3", "libzstd1")
    for library in (*loaded, "libisal2", "liburing", "libtcmalloc"):
        assert library in package.field("Depends")
    assert "libnbd0" in package.field("Suggests")
    assert not re.search("libssl|libcrypto|librocksdb", run("ldd", NACRE)), "it must load these only on demand"


def test_man_pages_render_without_warnings(package, run):
    for page in ("nacre", "nacre-rbd", "nacre-osd"):
        result = run.attempt("man", "-l", "--warnings", package.root / f"usr/share/man/man8/{page}.8.gz")
        assert (result.returncode, result.stderr) == (0, "")
        assert result.stdout


def test_package_has_the_files_for_other_programs(package, run):
    for name in (
        "lib/udev/rules.d/60-nacre.rules",
        "lib/udev/nacre-device-name",
        "usr/lib/tmpfiles.d/nacre.conf",
        "etc/needrestart/conf.d/nacre.conf",
    ):
        assert (package.root / name).stat().st_size > 0
    run("bash", "-n", package.root / "usr/share/bash-completion/completions/nacre")


def test_program_accepts_the_commands_of_the_services(package, run):
    commands = re.findall(r"^Exec.*=/usr/bin/nacre([^$\n]*)", "\n".join(package.services.values()), re.MULTILINE)
    commands += re.findall(r"run-daemon .* -- ([^$\n]*)", "\n".join(package.services.values()))
    assert len(commands) > 10
    for command in commands:
        run(package.program, *command.replace("%i", "0").split(), "--help")


def test_systemd_verifies_the_services_without_remarks(package, run, workspace):
    units = {workspace / name.replace("@", "@0"): text for name, text in package.services.items()}
    assert workspace / "nacre-osd@0.service" in units
    for path, text in units.items():
        path.write_text(text.replace("=/usr/", f"={package.root}/usr/"))
    result = run.attempt("systemd-analyze", "verify", "--man=no", *units)
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")


def test_apt_upgrades_an_older_version_from_the_repository(package, run, workspace):
    """apt works on a copy of this host's state."""
    for directory in ("etc", "state/lists/partial", "cache/archives/partial"):
        (workspace / directory).mkdir(parents=True)
    (workspace / "nacre.sources").write_text(f"Types: deb\nURIs: file:{package.repository}\nSuites: ./\nTrusted: yes\n")
    installed = Path("/var/lib/dpkg/status").read_text().strip().split("\n\n")
    older = (
        "Package: nacre\nStatus: install ok installed\nMaintainer: nobody\n"
        f"Architecture: {run('dpkg', '--print-architecture').strip()}\nVersion: 0.0.1\nDescription: old\n"
    )
    others = [entry for entry in installed if not entry.startswith("Package: nacre\n")]
    (workspace / "status").write_text("\n\n".join([*others, older]))
    paths = {"Etc": "etc", "Etc::SourceList": "nacre.sources", "State": "state", "State::status": "status"}
    options = [f"-oDir::{name}={workspace / path}" for name, path in (paths | {"Cache": "cache"}).items()]
    apt = run.extended("apt-get", *options, "-oAPT::Sandbox::User=root")
    apt("update")
    assert "\nInst nacre [0.0.1]" in apt("--simulate", "--only-upgrade", "install", "nacre")


@pytest.mark.long
def test_user_of_the_service_runs_a_host_that_root_has_set_up(package, run, workspace):
    assert "\nExecStart=/usr/bin/nacre up --data /var/lib/nacre " in package.services["nacre.service"]
    # The commands find the cluster in /etc/nacre, so they get a mount namespace with an empty one.
    os.makedirs("/etc/nacre", exist_ok=True)
    script = "mount -t tmpfs none /etc/nacre && echo ready && exec sleep infinity"
    namespace = run.spawn("namespace", "unshare", "--mount", "sh", "-c", script)
    namespace.wait_for_output("^ready$")
    inside = run.extended("nsenter", "--mount", "--target", namespace.child.pid)
    nacre = inside.extended(package.program)
    as_user = inside.extended("setpriv", "--reuid", NOBODY, "--regid", NOBODY, "--clear-groups", "--pdeathsig", "keep")

    data = workspace / "data"
    data.mkdir()
    os.chown(data, NOBODY, NOBODY)
    workspace.path.chmod(0o711)
    up = ("up", "--data", data, "--nbd-listen", workspace.address())
    nacre(*up, "--setup", "--capacity", "512M", "--mon-listen", workspace.address())
    assert [path for path in data.rglob("*") if path.lstat().st_uid != NOBODY] == []

    def start_service():
        service = as_user.spawn("service", package.program, *up)
        service.wait_for_output("^ready$")
        return service

    service = start_service()
    nacre("rbd", "create", "--size", "8M", "vm1")
    (workspace / "disk").mkdir()
    nacre.refused("up", "--setup", "--data", data, "--osd-disk", workspace / "disk", status=errno.EBUSY)
    nacre("auth", "enable")
    service.stop()
    service = start_service()
    nacre("rbd", "info", "vm1")
    service.stop()
