import CSINode
import CSIVolumes
import GRPC
import Glibc
import KernelMapping
import Testing

@Suite struct MountTests {
    @Test func optionsSplitIntoFlagsAndData() throws {
        let flags = try MountFlags(["ro,relatime", "discard", "noatime,rw,nosuid", "context=\"s0:c1,c2\"", "bind"])
        #expect(flags.bits == MS_NOATIME | MS_NOSUID && flags.readOnly(if: true).isReadOnly)
        #expect(flags.data(for: .ext4) == "discard,context=\"s0:c1,c2\",bind")
        #expect(try MountFlags(["defaults,_netdev", "nofail"]).data(for: .xfs) == "nouuid")
        #expect(throws: RPCError.self) { try MountFlags(Array(repeating: "discard", count: 600)) }
    }

    @Test func mountsLeadToTheirDevices() {
        let table = #"""
            40 1 43:64 / /a\040b\134040 rw,noatime shared:1 master:2 - ext4 /dev/nbd1 ro
            41 1 43:96 /sub /ü ro - xfs /dev/nbd12 rw,nouuid
            42 1 0:5 /nbd3 /raw rw - devtmpfs udev rw
            43 1 8:1 /nbd3 /other rw - btrfs  rw
            44 1 cut off
            """#
        #expect(
            MountEntry.parse(table).map(NodeMount.init) == [
                NodeMount(path: #"/a b\040"#, device: 1, fileSystem: .ext4, isReadOnly: false),
                NodeMount(path: "/ü", device: 12, fileSystem: .xfs, isReadOnly: true),
                NodeMount(path: "/raw", device: 3, fileSystem: nil, isReadOnly: false),
                NodeMount(path: "/other", device: nil, fileSystem: nil, isReadOnly: false),
            ])
    }
}
