"""Dovecot, set up as in docs/objects/mail.md, keeps acknowledged mail when a gateway and the mail host are lost."""

import imaplib
import os
import re
import shlex
from base64 import encodebytes
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.commands import Command
from harness.disks import MIB, assert_same, random_bytes
from harness.mail import USER, MailHost, page_blocks
from harness.processes import wait_until
from harness.s3 import S3Gateway

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0, reason="mounts a file system"),
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="s3fs needs /dev/fuse"),
]

RECEIVED = "17-Mar-2021 12:00:00 +0000"


def message(subject, size=2000):
    return (f"Subject: {subject}\n\n".encode() + encodebytes(random_bytes(size, subject))).replace(b"\n", b"\r\n")


def ok(response):
    status, data = response
    assert status == "OK", data
    return data


def append(imap, folder, content, flags=()):
    """Returns the UIDVALIDITY and the UID that Dovecot has acknowledged."""
    (text,) = ok(imap.append(folder, f"({' '.join(flags)})", f'"{RECEIVED}"', content))
    return tuple(map(int, re.search(rb"APPENDUID (\d+) (\d+)", text).groups()))


def fetch_all(imap, folder):
    """The flags and the content of each message, by UIDVALIDITY and UID."""
    ok(imap.select(folder, readonly=True))
    validity = int(imap.response("UIDVALIDITY")[1][0])
    messages = {}
    for head, content in ok(imap.uid("FETCH", "1:*", "(FLAGS BODY.PEEK[])"))[::2]:
        flags = {flag.decode() for flag in imaplib.ParseFlags(head)} - {"\\Recent"}
        messages[validity, int(re.search(rb"UID (\d+)", head)[1])] = flags, content
    return messages


def has_unread_request(gateway):
    """Whether more than a health check waits in one of its sockets."""
    sockets = Command(gateway.cluster.workspace, "ss").lines("-Htn", "state", "established", "src", gateway.address)
    return any(int(line.split()[0]) > 200 for line in sockets)


@pytest.mark.long
def test_acknowledged_mail_survives_the_loss_of_a_gateway_and_of_the_mail_host(cluster, workspace):
    create_user, create_bucket, create_key = page_blocks()[0].replace("\\\n", "").splitlines()
    owner = cluster.nacre.json(*create_user.split()[1:])
    gateways = [S3Gateway(cluster, name, owner) for name in ("s3-mail-a", "s3-mail-b")]
    create_bucket = create_bucket.replace("OWNER_KEY:OWNER_SECRET", f"{owner['access_key']}:{owner['secret_key']}")
    assert create_bucket.endswith(" http://10.0.0.1:7480/mail")
    Command(workspace, env={"no_proxy": "*"})(*shlex.split(create_bucket)[:-1], f"{gateways[0].url}/mail")
    key = cluster.nacre.json(*create_key.split()[1:])
    host = MailHost(workspace, gateways, key)
    imap = host.imap()
    inbox = {}

    def deliver(subject, size=2000, flags=()):
        content = message(subject, size)
        uid = append(imap, "INBOX", content, flags)
        inbox[uid] = set(flags), content
        return uid

    flagged, moved, expunged = (deliver(subject) for subject in ("flagged", "moved", "expunged"))

    # The gateway dies with a request that it has not answered.
    with ThreadPoolExecutor() as threads:
        gateways[0].process.suspend()
        try:
            delivery = threads.submit(deliver, "while a gateway dies", MIB, ["\\Seen"])
            wait_until("a request waits for the gateway", lambda: has_unread_request(gateways[0]))
        finally:
            gateways[0].process.kill()
        delivery.result()
    deliver("with one gateway")

    ok(imap.create("Archive"))
    ok(imap.subscribe("Archive"))
    ok(imap.select("INBOX"))
    ok(imap.uid("STORE", str(flagged[1]), "+FLAGS", "(\\Flagged work)"))
    inbox[flagged][0].update({"\\Flagged", "work"})
    ok(imap.uid("MOVE", str(moved[1]), "Archive"))
    validity, _, uid = map(int, imap.response("COPYUID")[1][0].split())
    archive = {(validity, uid): inbox.pop(moved)}
    ok(imap.uid("STORE", str(expunged[1]), "+FLAGS", "(\\Deleted)"))
    ok(imap.expunge())
    del inbox[expunged]

    # Both sessions are still open when the host dies, right after the last acknowledgement.
    lmtp = host.lmtp()
    lmtp.sendmail("bob@example.org", USER, by_lmtp := message("by LMTP"))
    deliver("last", 3 * MIB)
    host.destroy()
    lmtp.close()
    imap.file.close()
    imap.sock.close()

    host = MailHost(workspace, gateways, key)
    assert not host.run("ls", "-A", "/var/cache/mail")
    with host.imap() as imap:
        assert [line.split()[-1] for line in ok(imap.lsub()) if line] == [b"Archive"]
        assert fetch_all(imap, "Archive") == archive
        found = fetch_all(imap, "INBOX")
        (unknown,) = found.keys() - inbox.keys()
        # LMTP adds headers.
        assert found[unknown][1].endswith(by_lmtp)
        for uid, (flags, content) in inbox.items():
            assert found[uid][0] == flags
            assert_same(found[uid][1], content)
        assert ok(imap.uid("SEARCH", "ON", RECEIVED.split()[0]))[0].split() == [b"%d" % uid for _, uid in inbox]
        assert deliver("on the new host") > max(found)
    host.destroy()
    gateways[1].process.stop()
