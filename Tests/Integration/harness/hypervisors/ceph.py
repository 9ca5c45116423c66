"""A real Ceph in containers, with Debian's services. It has no manager, which its clients do not need."""

import shutil
import uuid

from ..processes import wait_until

CONF = """\
[global]
fsid = {fsid}
mon_host = {monitors}
public_network = 10.77.1.0/24
auth_allow_insecure_global_id_reclaim = false
osd_pool_default_pg_autoscale_mode = off
mon_data_avail_crit = 1
"""
KEYRING = "/etc/ceph/ceph.client.admin.keyring"
CREATE_KEYS = f"""
ceph-authtool --create-keyring {KEYRING} --gen-key -n client.admin --cap mon 'allow *' --cap osd 'allow *'
ceph-authtool {KEYRING} --gen-key -n mon. --cap mon 'allow *'
"""
CREATE_MONITOR = f"""
ceph-mon --mkfs -i "$(hostname)" --keyring {KEYRING}
chown -R ceph: /var/lib/ceph /var/log/ceph
systemctl enable --now "ceph-mon@$(hostname)"
"""
CREATE_OSD = """
id=$(ceph osd new {uuid})
mkdir /var/lib/ceph/osd/ceph-$id && cd /var/lib/ceph/osd/ceph-$id
ceph auth get-or-create osd.$id mon 'allow profile osd' osd 'allow *' -o keyring
ln -s {device} block
ceph-osd -i $id --mkfs --osd-uuid {uuid}
chown -R ceph: . {device} /var/log/ceph
systemctl enable --now ceph-osd@$id
"""


def start_ceph(systems):
    """Each host gets a monitor on Ceph's usual ports, and an OSD on a new disk."""
    first, *others = systems
    monitors = ",".join(f"[v2:{system.address}:3300,v1:{system.address}:6789]" for system in systems)
    conf = CONF.format(fsid=uuid.uuid4(), monitors=monitors)
    for system in systems:
        system.write("/etc/ceph/ceph.conf", conf)
    first.sh(CREATE_KEYS)
    for system in others:
        shutil.copy(first.root / KEYRING[1:], system.root / KEYRING[1:])
    for system in systems:
        system.sh(CREATE_MONITOR)
    for system in systems:
        system.plug_new("sdc", "2G")
        system.sh(CREATE_OSD.format(uuid=uuid.uuid4(), device="/dev/sdc"))
    wait_for_ceph(systems)


def wait_for_ceph(systems):
    def is_whole():
        status = systems[0].run.json("ceph", "--connect-timeout", 10, "status")
        return len(status["quorum"]) == status["osdmap"]["num_up_osds"] == len(systems)

    wait_until("Ceph has all monitors and OSDs", is_whole, 300, longest_pause=2)
