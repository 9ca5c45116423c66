"""Hosts with libvirt, Proxmox's storage plugin or Incus, and guests that verify their disks."""
