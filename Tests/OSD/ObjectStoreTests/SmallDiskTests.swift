import Conditions
import Foundation
import Glibc
import KeyValueStore
import ObjectStore
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// Containers often forbid mounting, and only an attempt shows this.
private var canMount: Bool {
    guard geteuid() == 0, access("/dev/loop-control", W_OK) == 0 else { return false }
    let path = NSTemporaryDirectory() + "/nacre-mount-" + UUID().uuidString
    guard mkdir(path, 0o700) == 0 else { return false }
    defer { rmdir(path) }
    guard mount("none", path, "tmpfs", 0, "size=64k") == 0 else { return false }
    return umount(path) == 0
}

/// Fills a dedicated file system to the last byte. Needs root, for a loop device.
@Suite(.serialized, .enabled(if: canMount, "needs root and loop devices"), .needs(.mkfsExt4))
struct SmallDiskTests {
    private func run(_ command: String...) throws {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = command
        try process.run()
        process.waitUntilExit()
        guard process.terminationStatus == 0 else { throw Failure("\(command) ends with \(process.terminationStatus)") }
    }

    private func withFileSystem(bytes: Int, _ body: (String) throws -> Void) throws {
        let path = NSTemporaryDirectory() + "/nacre-small-" + UUID().uuidString
        try FileManager.default.createDirectory(atPath: path + "/mount", withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        try run("truncate", "-s", "\(bytes)", path + "/image")
        try run(ExternalProgram.mkfsExt4.path, "-q", "-m", "0", path + "/image")
        try run("mount", "-o", "loop", path + "/image", path + "/mount")
        // Unmounts lazily, in case a test has failed with the store open.
        defer { try? run("umount", "--lazy", path + "/mount") }
        try FileManager.default.createDirectory(atPath: path + "/mount/osd", withIntermediateDirectories: true)
        try body(path + "/mount")
    }

    private var options: StoreOptions {
        var options = StoreOptions()
        options.journalSize = 16 << 20
        options.growth = 16 << 20
        return options
    }

    /// Runs until everything is committed. With `checkpoint`, also waits for checkpoints and for pending holes to be
    /// punched.
    private func settle(_ store: DiskStore, _ outstanding: inout Int, checkpoint: Bool = true) throws {
        let deadline = Date() + 60
        while outstanding > 0 || checkpoint && (store.isCheckpointing || store.unpunchedHoles > 0) {
            if checkpoint, !store.isCheckpointing { store.secondPassed() }
            store.endOfTurn()
            var failure: StoreError?
            store.drainCompletions { completion in
                switch completion {
                case .committed: outstanding -= 1
                case .failed(let error): failure = error
                case .read, .loaded: break
                }
            }
            if let failure { throw failure }
            guard Date() < deadline else { throw Failure("\(outstanding) are never committed: \(store.usage)") }
            var descriptor = pollfd(fd: store.eventDescriptor, events: Int16(POLLIN), revents: 0)
            _ = Glibc.poll(&descriptor, 1, 100)
            var value: UInt64 = 0
            if descriptor.revents != 0 { _ = Glibc.read(store.eventDescriptor, &value, 8) }
            store.poll()
        }
    }

    private func object(_ n: Int) -> ObjectID {
        ObjectID(pool: PoolID(1), hash: UInt32(n) &* 0x9e37_79b9, name: ObjectName("rbd_data.1.\(n)"))
    }

    /// Uses up all free space of the file system.
    private func fillFileSystem(_ mount: String) throws {
        let descriptor = open(mount + "/other", O_WRONLY | O_CREAT | O_APPEND, 0o600)
        guard descriptor >= 0 else { throw Failure("cannot create a file") }
        defer { close(descriptor) }
        for size in [1 << 20, 4096, 512] {
            let junk = [UInt8](repeating: 1, count: size)
            while Glibc.write(descriptor, junk, size) == size {}
        }
        #expect(errno == ENOSPC)
        fsync(descriptor)
    }

    /// Creates an empty store and returns its path.
    private func newStore(on mount: String) throws -> String {
        let path = mount + "/osd"
        let identity = StoreIdentity(
            cluster: UniqueID(high: 1, low: 2), osd: OSDID(3), store: UniqueID(high: 5, low: 6))
        try StoreDirectory(path).format(identity, options: options)
        return path
    }

    @Test(.whenOptimised) func storeOnFullFileSystemStartsDeletesAndRecovers() throws {
        try withFileSystem(bytes: 300 << 20) { mount in
            let path = try newStore(on: mount)
            var workload = Workload(seed: baseSeed)
            var outstanding = 0, count = 0
            let data = workload.bytes(1 << 20)
            // In order of first occurrence. Fullness may fall again, because the metadata store creates and deletes
            // files.
            var steps: [StoreFullness] = []
            do {
                let directory = try StoreDirectory(path)
                let store = try directory.openStore(options: options)
                #expect(store.fullness == .ok)
                // Fills with client writes, then recovery, then essential writes.
                for (space, atLeast) in [(SpaceClass.client, 100), (.recovery, 1), (.essential, 1)] {
                    let before = count
                    while store.canAccept(data.count, as: space) {
                        store.submit(
                            Transaction([
                                .write(object(count), offset: 0, data: data),
                                .setAttribute(object(count), name: "_", value: Bytes("info")),
                                .setOmap(object(count), entries: [KeyValue(Bytes("key"), Bytes("value"))]),
                            ]), token: UInt64(count))
                        outstanding += 1
                        count += 1
                        if outstanding == 4 { try settle(store, &outstanding) }
                        if !steps.contains(store.fullness) { steps.append(store.fullness) }
                    }
                    #expect(count - before >= atLeast, "\(space): \(store.usage)")
                }
                try settle(store, &outstanding)
                #expect(steps == [.ok, .nearfull, .backfillfull, .full])
                withExtendedLifetime(directory) {}
            }
            // Other users take the space that was left for the metadata store.
            try fillFileSystem(mount)
            for round in 0..<3 {
                let directory = try StoreDirectory(path)
                let store = try directory.openStore(options: options)
                // In later rounds, the space that the first deletions freed is available.
                if round == 0 {
                    #expect(store.fullness == .full)
                    #expect(!store.canAccept(1))
                }
                // Deletion always works, and the freed space is usable.
                for n in round * 20..<round * 20 + 20 {
                    store.submit(Transaction([.remove(object(n))]), token: UInt64(n))
                    outstanding += 1
                }
                try settle(store, &outstanding)
                store.requestCheckpoint()
                try settle(store, &outstanding)
                #expect(store.canAccept(data.count, as: .essential))
                for n in round * 20..<round * 20 + 10 {
                    store.submit(Transaction([.write(object(n), offset: 0, data: data)]), token: UInt64(n))
                    outstanding += 1
                }
                try settle(store, &outstanding)
                withExtendedLifetime(directory) {}
            }
            // Once there is free space, clients can write again.
            unlink(mount + "/other")
            let directory = try StoreDirectory(path)
            let store = try directory.openStore(options: options)
            #expect(store.canAccept(data.count) && store.fullness < .full)
            for n in 60..<count { #expect(try store.stat(object(n)) == 1 << 20) }
            withExtendedLifetime(directory) {}
        }
    }

    /// Writes a file of `bytes` bytes. Returns false if there is no space for it.
    private func fits(_ bytes: Int, in path: String) -> Bool {
        let descriptor = open(path, O_WRONLY | O_CREAT, 0o600)
        defer { close(descriptor) }
        return Glibc.write(descriptor, [UInt8](repeating: 1, count: bytes), bytes) == bytes && fsync(descriptor) == 0
    }

    @Test func storesOnOneFileSystemDivideItsFreeSpace() throws {
        try withFileSystem(bytes: 600 << 20) { mount in
            let directories = try ["a", "b", "c"].map { name in
                #expect(mkdir(mount + "/" + name, 0o700) == 0 && mkdir(mount + "/" + name + "/osd", 0o700) == 0)
                return try StoreDirectory(try newStore(on: mount + "/" + name))
            }
            let stores = try directories.map { try $0.openStore(options: options) }
            for store in stores { store.secondPassed() }
            var info = statvfs()
            #expect(statvfs(mount, &info) == 0)
            let free = UInt64(info.f_bavail) * UInt64(info.f_frsize)
            let counted = stores.reduce(0) { $0 + $1.usage.total - $1.usage.allocated }
            #expect((free / 2...free).contains(counted))
            withExtendedLifetime(directories) {}
        }
    }

    /// Ballast that one store releases for a table must not be taken by another store's ballast or table.
    @Test func releasedMetadataReserveIsNotTakenByOtherStore() throws {
        try withFileSystem(bytes: 100 << 20) { mount in
            let table = 10 << 20
            let paths = [mount + "/a", mount + "/b"]
            for path in paths { #expect(mkdir(path, 0o700) == 0) }
            let first = Ballast(directory: paths[0]), second = Ballast(directory: paths[1])
            #expect(first.hold(2 * table) == 0 && second.hold(2 * table) == 0)
            try fillFileSystem(mount)
            try second.require(table)
            #expect(fits(table, in: paths[1] + "/1"))
            second.written()
            try first.require(table)
            // The second store is short of the ballast that it released, and tries to regain it every second.
            #expect(second.hold(2 * table) > 0)
            try second.require(table / 2)
            #expect(fits(table, in: paths[0] + "/1"))
            #expect(fits(table / 2, in: paths[1] + "/2"))
        }
    }

    /// Other users repeatedly take all free space. Each start must then pass the journal's keys to a metadata store
    /// that has only its ballast. It has to compact within that space, and get what the data region can spare, or the
    /// ballast runs out.
    @Test(.whenOptimised) func restartsOnFullFileSystemDoNotUseUpMetadataReserve() throws {
        try withFileSystem(bytes: 200 << 20) { mount in
            let path = try newStore(on: mount)
            var workload = Workload(seed: baseSeed)
            var outstanding = 0
            var expected: [Bytes] = []
            for round in 0..<12 {
                let directory = try StoreDirectory(path)
                let store = try directory.openStore(options: options)
                for (n, value) in expected.enumerated() {
                    #expect(try store.omapValue(object(n), Bytes("key")) == value, "round \(round)")
                }
                try fillFileSystem(mount)
                store.secondPassed()
                #expect(store.fullness == .full)
                try settle(store, &outstanding)
                // The first round writes just under half the journal, so that no checkpoint begins.
                let count = round == 0 ? 60 : 30
                let values = (0..<count).map { _ in workload.bytes(120 << 10) }
                expected.replaceSubrange(..<min(count, expected.count), with: values)
                for n in 0..<count {
                    let entry = KeyValue(Bytes("key"), expected[n])
                    store.submit(Transaction([.setOmap(object(n), entries: [entry])]), token: UInt64(n))
                    outstanding += 1
                    if n % 8 == 7 { try settle(store, &outstanding, checkpoint: false) }
                }
                try settle(store, &outstanding, checkpoint: false)
                withExtendedLifetime(directory) {}
            }
        }
    }
}
