import Daemons
import Testing

/// A directory whose disk is not mounted must not be treated as new.
@Suite struct MountPointsTests {
    private let fstab = """
        # <file system> <mount point> <type> <options>
        UUID=1 / ext4 defaults 0 1
        UUID=2 /srv/nacre ext4 nofail 0 2
        UUID=3 /mnt/my\\040disk/ xfs nofail 0 2
        UUID=4 none swap sw 0 0
        #UUID=5 /old ext4 defaults 0 2

        """
    private let root = "25 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw\n"

    @Test func unmountedDiskIsReported() {
        for path in ["/srv/nacre", "/srv/nacre/osd.1"] {
            #expect(MountPoints.missing(for: path, fstab: fstab, mounts: root) == "/srv/nacre")
        }
        #expect(MountPoints.missing(for: "/mnt/my disk/a", fstab: fstab, mounts: root) == "/mnt/my disk")
    }

    @Test func mountedOrUnlistedPathIsAccepted() {
        let mounts = root + "36 25 98:0 / /srv/nacre rw,noatime shared:7 master:1 - ext4 /dev/sdb rw\n"
        #expect(MountPoints.missing(for: "/srv/nacre/osd.1", fstab: fstab, mounts: mounts) == nil)
        for path in ["/srv/nacre2", "/srv", "/old/a", "/", "/none"] {
            #expect(MountPoints.missing(for: path, fstab: fstab, mounts: root) == nil)
        }
        #expect(MountPoints.missing(for: "/srv/nacre", fstab: "", mounts: "") == nil)
    }
}
