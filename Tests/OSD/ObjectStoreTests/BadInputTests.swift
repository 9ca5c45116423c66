import Conditions
import Foundation
import OSD
import ObjectStore
import Protocol
import Storage
import StoreCheck
import Testing
import Wire

/// A directory that holds no store, or another OSD's store, is rejected with a one-line error and left unchanged.
@Suite struct BadInputTests {
    private let identity = StoreIdentity(
        cluster: UniqueID(high: 1, low: 2), osd: OSDID(3), store: UniqueID(high: 5, low: 6))

    private var options: StoreOptions {
        var options = StoreOptions()
        options.journalSize = 1 << 20
        options.growth = 1 << 20
        options.capacity = ByteCount(16 << 20)
        return options
    }

    /// Creates a store and applies `change` to it. Opening it must then fail with `code` and write nothing.
    private func expectRejected(
        _ code: StoreError.Code, message expectedText: String, cluster: UniqueID? = nil, osd: OSDID? = nil,
        _ change: (String) throws -> Void = { _ in }
    ) throws {
        let path = NSTemporaryDirectory() + "/nacre-bad-" + UUID().uuidString
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        do {
            let directory = try StoreDirectory(path)
            try directory.format(identity, options: options)
            // Opens the store once, so that it has some content.
            _ = try directory.check(readingData: false) { _ in }
        }
        try change(path)
        let before = try DirectoryImage(path)
        let attempts: [(String, () throws -> Void)] = [
            ("open", { _ = try StoreDirectory(path).openStore(cluster: cluster, osd: osd) }),
            ("check", { _ = try StoreDirectory(path, holdsStore: true).check(readingData: true) { _ in } }),
            ("export", { _ = try StoreDirectory(path, holdsStore: true).export(only: nil) { _ in } }),
        ]
        // Only an OSD checks whom the store belongs to.
        for (name, attempt) in attempts where name == "open" || (cluster == nil && osd == nil) {
            do {
                try attempt()
                Issue.record("\(name) accepts it")
            } catch let error as StoreError {
                #expect(error.code == code, "\(name): \(error)")
                #expect(
                    error.description.contains(expectedText) && !error.description.contains("\n"), "\(name): \(error)")
                #expect(error.status != 0)
            }
            #expect(try DirectoryImage(path) == before, "\(name) has written something")
        }
    }

    /// Overwrites bytes of the block file.
    private func patch(_ path: String, _ offset: UInt64, _ bytes: [UInt8]) throws {
        let file = try FileHandle(forUpdating: URL(fileURLWithPath: path + "/block"))
        defer { try? file.close() }
        try file.seek(toOffset: offset)
        try file.write(contentsOf: Data(bytes))
    }

    /// Patches both copies of the superblock and updates their checksums.
    private func patchSuperblocks(_ path: String, _ offset: Int, _ bytes: [UInt8]) throws {
        let file = try FileHandle(forReadingFrom: URL(fileURLWithPath: path + "/block"))
        defer { try? file.close() }
        let both = try #require(try file.read(upToCount: 8192))
        for copy in 0..<2 {
            var block = Array(both[copy * 4096..<copy * 4096 + 4092])
            block.replaceSubrange(offset..<offset + bytes.count, with: bytes)
            let checksum = Checksum.crc32c(Bytes(block))
            let tail = (0..<4).map { UInt8(truncatingIfNeeded: checksum >> UInt32($0 * 8)) }
            try patch(path, UInt64(copy * 4096), block + tail)
        }
    }

    @Test func storeOfOtherOSDOrClusterIsRejected() throws {
        try expectRejected(.otherOSD, message: "belongs to osd.3, not to osd.4", osd: OSDID(4))
        try expectRejected(.otherCluster, message: "belongs to cluster", cluster: UniqueID(high: 9, low: 9))
    }

    @Test func unsupportedFormatIsRejected() throws {
        try expectRejected(.newerFormat, message: "is newer than") { try patchSuperblocks($0, 8, [200, 0, 0, 0]) }
        try expectRejected(.olderFormat, message: "is older than") { try patchSuperblocks($0, 8, [0, 0, 0, 0]) }
    }

    /// Format 2 lacks the part of the journal that keeps blocks until writeback.
    @Test(.whenOptimised) func format2StoreIsReadable() throws {
        let path = NSTemporaryDirectory() + "/nacre-old-" + UUID().uuidString
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        var options = options
        options.deferredSize = 0
        let object = ObjectID(pool: PoolID(1), hash: 7, name: ObjectName("o"), snap: .head)
        try StoreDirectory(path).format(identity, options: options)
        for round in 0..<3 {
            // Fields that format 2 did not have contain arbitrary bytes.
            if round < 2 {
                try patchSuperblocks(path, 8, [2, 0, 0, 0])
                try patchSuperblocks(path, 124, Array(repeating: 0xee, count: 16))
            }
            let directory = try StoreDirectory(path)
            let store = try directory.openStore(options: options)
            for token in 0..<300 as Range<UInt64> {
                store.submit(
                    Transaction([.write(object, offset: token % 16 * 4096, data: Bytes("\(round) \(token)"))]),
                    token: token)
                store.endOfTurn()
                while !store.isIdle { store.poll() }
                store.drainCompletions { _ in }
            }
            var found: Bytes?
            store.read(object, offset: 299 % 16 * 4096, length: 5, token: 1)
            while found == nil {
                store.poll()
                store.drainCompletions { if case .read(_, .success(let bytes)) = $0 { found = bytes } }
            }
            #expect(found == Bytes("\(round) 299"))
            withExtendedLifetime(directory) {}
        }
    }

    @Test func missingOrInvalidBlockFileIsRejected() throws {
        try expectRejected(.foreign, message: "there is no store") {
            try self.patch($0, 0, Array(repeating: 7, count: 8192))
        }
        for size in [0, 100, 4096, 8192, 500_000] as [UInt64] {
            try expectRejected(.foreign, message: size < 4096 ? "there is no store" : "truncated?") { path in
                let file = try FileHandle(forUpdating: URL(fileURLWithPath: path + "/block"))
                try file.truncate(atOffset: size)
                try file.close()
            }
        }
        try expectRejected(.foreign, message: "holds meta and no store") {
            try FileManager.default.removeItem(atPath: $0 + "/block")
        }
        try expectRejected(.foreign, message: "holds block and no store") {
            try FileManager.default.removeItem(atPath: $0 + "/meta")
        }
    }

    @Test func foreignDirectoryIsRejected() throws {
        let path = NSTemporaryDirectory() + "/nacre-bad-" + UUID().uuidString
        defer { try? FileManager.default.removeItem(atPath: path) }
        #expect { try StoreDirectory(path) } throws: { ($0 as? StoreError)?.code == .foreign }
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        // An empty directory is fine for a new OSD, but an error for a tool.
        #expect { try StoreDirectory(path, holdsStore: true) } throws: {
            ($0 as? StoreError)?.description == "there is no store in \(path)"
        }
        try Data("dear".utf8).write(to: URL(fileURLWithPath: path + "/letter"))
        let before = try DirectoryImage(path)
        #expect { try StoreDirectory(path) } throws: {
            ($0 as? StoreError)?.description.contains("holds letter") == true
        }
        #expect(try DirectoryImage(path) == before)
        #expect { try StoreDirectory(path + "/letter") } throws: { ($0 as? StoreError)?.code == .foreign }
    }
}
