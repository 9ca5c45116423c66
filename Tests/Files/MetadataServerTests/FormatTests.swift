import Conditions
import FileFormat
import Reports
import Testing
import Wire

@Suite struct FormatTests {
    @Test func staleSessionIsPinned() throws {
        let value = #"{"address":"a","entity":"e","is_stale":true,"metadata":{},"secret":1,"token":2}"#
        #expect(try SessionRecord(json: Bytes(value)).isStale == true)
    }

    @Test func inodeEncodingRoundTrips() throws {
        var random = Seeded("inodes")
        func number<Value: FixedWidthInteger>() -> Value {
            let shifted = Value(truncatingIfNeeded: random.next()) >> Int.random(in: 0...Value.bitWidth, using: &random)
            return Bool.random(using: &random) ? shifted : ~shifted
        }
        for _ in 0..<500 {
            var inode = Inode(mode: number(), uid: number(), gid: number(), time: number())
            (inode.modified, inode.accessed, inode.changed, inode.size) = (number(), number(), number(), number())
            (inode.links, inode.device, inode.version, inode.changeCount) = (number(), number(), number(), number())
            (inode.timeWarp, inode.truncateSequence, inode.truncateSize) = (number(), number(), number())
            (inode.files, inode.subdirectories, inode.maxSize) = (number(), number(), number())
            (inode.writers, inode.parent, inode.attributesVersion) = (
                [number(), number()], InodeNumber(number()), number()
            )
            (inode.name, inode.linkTarget) = (Bytes(repeating: 1, count: 255), Bytes("target"))
            if Bool.random(using: &random) {
                inode.otherLinks = [Inode.Link(Bytes("other"), in: InodeNumber(number()))]
            }
            var reader = ByteReader(.encoding { inode.encode(into: &$0) })
            #expect(try Inode(from: &reader) == inode)
        }
    }
}
