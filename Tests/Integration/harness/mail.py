"""A mail host that is set up by the commands of docs/objects/mail.md."""

import imaplib
import os
import re
import select
import smtplib
import ssl
from pathlib import Path

from .commands import Command
from .processes import TIMEOUT
from .workspace import TOP

USER, PASSWORD = "anna@example.org", "secret"

# All that the page changes is in memory, and only this host sees it.
BOOT = """
for directory in /run /srv /var/cache /var/lib/dovecot /var/log; do mount -t tmpfs -o mode=755 none $directory; done
cp -a /etc /run/etc
mount --bind /run/etc /etc

# tools/integration has installed the packages, and there is no systemd.
apt-get() { for package in "${@:2}"; do dpkg-query --status "$package" >/dev/null; done; }
systemctl() {
  case $* in
    daemon-reload) ;;
    'restart haproxy') haproxy -db -f /etc/haproxy/haproxy.cfg & ;;
    'restart dovecot') echo 'log_path = /dev/stderr' >>/etc/dovecot/dovecot.conf; dovecot -F & ;;
    *) false ;;
  esac
}
"""


def page_blocks():
    """The commands for the cluster, and those for the mail host."""
    text = (TOP / "docs/objects/mail.md").read_text()
    _diagram, for_cluster, *for_host = re.split(r"^```\n", text, flags=re.MULTILINE)[1::2]
    return for_cluster, "".join(for_host)


class MailHost:
    """HAProxy, s3fs and Dovecot, in namespaces for mounts and processes. `run` executes a program there."""

    def __init__(self, workspace, gateways, key):
        self.imap_port, self.lmtp_port = (int(workspace.address().split(":")[1]) for _ in range(2))
        values = {
            "10.0.0.1:7480": gateways[0].address,
            "10.0.0.2:7480": gateways[1].address,
            "10.0.0.9": "127.0.0.1",
            "127.0.0.1:8480": workspace.address(),
            "port = 993": f"port = {self.imap_port}",
            "port = 24": f"port = {self.lmtp_port}",
            "PASSWORD": PASSWORD,
            "ACCESS_KEY": key["access_key"],
            "SECRET_KEY": key["secret_key"],
        }
        _, script = page_blocks()
        for example, value in values.items():
            assert example in script
            script = script.replace(example, value)
        assert set(re.findall(r"\d+\.\d+\.\d+\.\d+", script)) == {"127.0.0.1"}

        unshare = ("unshare", "--mount", "--pid", "--mount-proc", "--kill-child")
        env = {"AWS_EC2_METADATA_DISABLED": "true", "no_proxy": "*"}
        self.process = workspace.spawn("mail-host", *unshare, "bash", "-ec", f"{BOOT}{script}wait -n", env=env)
        self.process.wait_for_output("Dovecot .* starting up")
        pid = self.process.child.pid
        self.init = int(Path(f"/proc/{pid}/task/{pid}/children").read_text())
        self.run = Command(workspace, "nsenter", "--target", self.init, "--mount", "--pid")

    def imap(self):
        context = ssl.create_default_context(cadata=self.run("cat", "/etc/dovecot/private/mail.pem"))
        context.check_hostname = False
        client = imaplib.IMAP4_SSL("127.0.0.1", self.imap_port, ssl_context=context, timeout=TIMEOUT)
        client.login(USER, PASSWORD)
        return client

    def lmtp(self):
        return smtplib.LMTP("127.0.0.1", self.lmtp_port, "localhost", timeout=TIMEOUT)

    def destroy(self):
        """Kills all its processes at once. Nothing is flushed or unmounted, and all its files are lost."""
        init = os.pidfd_open(self.init)
        self.process.kill()
        # The first process of a namespace ends after all others.
        has_ended = select.select([init], [], [], TIMEOUT)[0]
        os.close(init)
        assert has_ended
