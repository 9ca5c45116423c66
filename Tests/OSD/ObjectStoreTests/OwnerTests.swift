import Foundation
import ObjectStore
import StoreCheck
import Testing
import Wire

/// After root has checked the store of a service, the service must still be able to use it.
@Suite struct OwnerTests {
    /// Runs in its own process, like a command, because all metadata stores of a process share their threads.
    @Test(.enabled(if: geteuid() == 0, "needs root")) func filesKeepTheirOwner() async {
        await #expect(processExitsWith: .success) {
            let path = NSTemporaryDirectory() + "/nacre-owner-" + UUID().uuidString
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
            defer { try? FileManager.default.removeItem(atPath: path) }
            try #require(chown(path, 4321, 4322) == 0)
            var options = StoreOptions()
            options.journalSize = 4 << 20
            options.growth = 4 << 20
            options.capacity = ByteCount(64 << 20)
            let identity = StoreIdentity(
                cluster: UniqueID(high: 1, low: 2), osd: OSDID(3), store: UniqueID(high: 5, low: 6))
            try StoreDirectory(path).format(identity, options: options)
            unlink(path + "/lock")
            _ = try StoreDirectory(path, holdsStore: true).check(readingData: true) { _ in }
            let files = try FileManager.default.subpathsOfDirectory(atPath: path)
            #expect(files.contains("lock") && files.contains("block") && files.contains("meta/CURRENT"))
            for file in files {
                var status = stat()
                #expect(
                    stat("\(path)/\(file)", &status) == 0 && status.st_uid == 4321 && status.st_gid == 4322, "\(file)")
            }
        }
    }
}
