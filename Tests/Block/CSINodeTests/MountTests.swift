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

    @Test func optionsOfTheClassJoinOurs() {
        func line(_ type: VolumeFileSystem, _ options: String, isBlank: Bool = false) -> String {
            FormatCommand(type, options: options, isBlank: isBlank).words.joined(separator: " ")
        }
        let ext4 = "mkfs.ext4 -q -F -m 0 -E nodiscard,lazy_journal_init=1"
        #expect(line(.ext4, "", isBlank: true) == ext4 + ",assume_storage_prezeroed=1 -T default")
        #expect(line(.ext4, " -E stride=4  -T news -Ediscard") == ext4 + ",stride=4,discard -T news")
        #expect(line(.xfs, "-m reflink=0") == "mkfs.xfs -q -f -K -m reflink=0")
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
