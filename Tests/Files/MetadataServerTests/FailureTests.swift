import CephWire
import Conditions
import FileFormat
import FileStore
import FileWire
import Glibc
import MetadataServer
import Testing
import Wire

@Suite struct FailureTests {
    private let world = World(Seeded(seed: 1))

    private func write(_ client: ModelClient, at offset: Int, to path: String) throws -> InodeNumber {
        try world.result { client.write(7, at: offset, to: path, then: $0) }
    }

    @Test func silentWriterIsEvictedOnConflictAndItsFileSizeIsRecovered() throws {
        let (writer, reader) = (world.addClient(), world.addClient())
        let inode = try write(writer, at: 0, to: "file")
        // It has written data, but has not reported the size.
        world.data[inode.objectName(0)] = .init(data: [1, 2, 3])
        writer.isAlive = false
        world.run(seconds: 100)
        #expect(world.blocklist.isEmpty)
        #expect(try world.result { reader.read("file", then: $0) } == [1, 2, 3])
        #expect(world.blocklist == [writer.address])
    }

    @Test func steadyLightLoadGetsACheckpointAfterFiveMinutes() throws {
        world.limits.store = RowStoreLimits()
        world.startServer()
        let client = world.addClient()
        func logs(afterWritingFor seconds: UInt64) throws -> Set<String> {
            let end = world.now + seconds * 1000
            while world.now < end {
                _ = try write(client, at: 0, to: "file-\(world.nextNumber())")
                world.run(seconds: 3)
            }
            return Set(world.metadata.keys.filter { $0.hasPrefix("log.") })
        }
        let first = try logs(afterWritingFor: 10)
        #expect(try !first.isEmpty && logs(afterWritingFor: 270) == first)
        #expect(try logs(afterWritingFor: 40).isDisjoint(with: first))
    }

    @Test func clientThatDiesWhileItsLinkIsPausedIsEvicted() throws {
        let (writer, reader) = (world.addClient(), world.addClient())
        _ = try write(writer, at: 0, to: "file")
        writer.dieAfterBurst()
        _ = try world.result { reader.read("file", then: $0) }
        #expect(world.blocklist == [writer.address])
    }

    @Test func clientWithoutASocketIsEvictedAfterFiveMinutes() {
        let (gone, silent) = (world.addClient(), world.addClient())
        gone.dieAfterBurst()
        silent.isAlive = false
        world.run(seconds: 290)
        #expect(world.blocklist.isEmpty)
        world.run(seconds: 30)
        #expect(world.blocklist == [gone.address])
    }

    @Test func linuxSeesTheFirstWriteToAnEmptyFile() throws {
        let (reader, writer) = (world.addClient(isLinux: true), world.addClient(isLinux: true))
        for client in [reader, writer] { try client.call(.create, "file", arguments: [0: 0x42]) }
        world.run(seconds: 10)
        #expect(try world.result { reader.read("file", then: $0) }.isEmpty)
        _ = try write(writer, at: 0, to: "file")
        #expect(try world.result { reader.read("file", then: $0) } == [7])
    }

    /// The server is replaced after `steps` events. One of these takeovers falls between the grant and the revocation.
    @Test(arguments: 0..<12) func linuxDropsThePagesThatItHasMappedWhileOthersWrote(steps: Int) throws {
        let (reader, writer) = (world.addClient(isLinux: true), world.addClient())
        let inode = try write(writer, at: 0, to: "file")
        #expect(try world.result { reader.read("file", then: $0) } == [7])
        _ = try write(writer, at: 1, to: "file")
        #expect(reader.files[inode]?.mapped == [7])
        writer.close(inode)
        for _ in 0..<steps { world.step() }
        world.startServer()
        world.run(seconds: 2)
        #expect(try world.result { reader.read("file", then: $0) } == [7, 7])
        #expect(reader.files[inode]?.grant.rights.contains(.cacheData) == true)
    }

    @Test func flushThatArrivesAfterATruncationDoesNotRestoreTheSize() throws {
        let client = world.addClient(isLinux: true), inode = try write(client, at: 9, to: "file")
        var late: CephMessage?
        client.tamper = { message in
            guard message.kind == CephMessage.Kind.capability.rawValue, message.tid != 0 else { return }
            // The client releases its rights, but the flush is held back.
            late = message
            var front = message.front.array
            front.replaceSubrange(44..<48, with: [0, 0, 0, 0])
            message.front = Bytes(front)
        }
        #expect(try client.call(.setattr, "file", arguments: [28: 4, 44: 0x20]).errno == 0)
        let flush = try #require(late)
        client.tamper = { $0 = flush }
        client.report(inode)
        client.tamper = nil
        world.run(seconds: 1)
        #expect(try world.addClient().call(.getattr, "file").size == 4)
    }

    @Test func truncationOfASparseFileRemovesOnlyTheObjectsThatExist() throws {
        let client = world.addClient(), inode = try write(client, at: 0, to: "file")
        let other = try write(client, at: 0, to: "other")
        client.forgetAll()
        for index: UInt64 in [1, 255, 25_599] { world.data[inode.objectName(index)] = .init(data: [1]) }
        world.restart { try $0.update(inode) { ($0.size, $0.maxSize) = (100 << 30, 100 << 30) } }
        #expect(try client.call(.setattr, "file", arguments: [28: 1, 44: 0x20]).errno == 0)
        #expect(try world.result { client.read("file", then: $0) } == [7])
        #expect(Set(world.data.keys) == [inode.objectName(0), other.objectName(0)] && world.dataRequests < 10)
    }

    @Test func successorRepeatsAPurgeThatWasNotLogged() throws {
        let client = world.addClient(), inode = try write(client, at: 0, to: "file")
        client.report(inode)
        try client.call(.unlink, "file")
        client.forgetAll()
        world.run { world.data.isEmpty }
        world.server.isPartitioned = true
        world.run(seconds: 1)
        // Recreate the object, to detect that the purge runs again.
        world.data[inode.objectName(0)] = .init(data: [7])
        world.startServer()
        world.run { world.data.isEmpty }
        #expect(try world.command("fs check", ["data": "true"]).errno == 0)
    }

    @Test func successorServesAFileThatStillListsAFormerWriter() throws {
        let (writer, other) = (world.addClient(), world.addClient()), inode = try write(writer, at: 2, to: "file")
        writer.report(inode)
        world.run(seconds: 1)
        world.server.isPartitioned = true
        writer.forgetAll()
        world.run(seconds: 1)
        var writers = 0
        world.restart { writers = try $0.existingInode(inode).writers.count }
        #expect(writers == 1)
        #expect(try world.result { other.read("file", then: $0) } == [0, 0, 7])
        #expect(try world.command("fs client evict", ["id": "\(writer.id)"]).errno == 0)
        _ = try write(other, at: 0, to: "file")
        #expect(try world.result { world.addClient().read("file", then: $0) } == [7, 0, 7])
    }

    @Test func takeoverWaitsForTheSessionTimeoutOfAMissingClient() throws {
        let (missing, other) = (world.addClient(), world.addClient()), start = world.now
        missing.isAlive = false
        world.startServer()
        #expect(try other.call(.mkdir, "new").errno == 0)
        #expect(world.now - start >= 30_000 + Lease.milliseconds && world.blocklist == [missing.address])
    }

    @Test(arguments: [false, true]) func clientOnASilentHostIsEvictedAtOnce(hostIsSilent: Bool) throws {
        let (missing, other) = (world.addClient(), world.addClient()), start = world.now
        missing.isAlive = false
        world.record.ranks[0].silentAddress =
            CephAddress(.second, missing.address.host, port: 6800, nonce: 1).description
        if hostIsSilent { world.silentHosts = [missing.address.host] }
        world.startServer()
        #expect(try other.call(.mkdir, "new").errno == 0)
        #expect((world.now - start < 5000) == hostIsSilent && world.blocklist == [missing.address])
    }

    @Test func takeoverFromADeadHostGivesClientsTimeToFindAMonitor() throws {
        let late = world.addClient(), lost = CephAddress(.second, .v4(1), port: 6800, nonce: 1)
        (late.isAlive, world.silentHosts) = (false, [lost.host])
        world.record.ranks[0].silentAddress = lost.description
        world.startServer()
        world.run(seconds: 50)
        late.isAlive = true
        late.reconnect(to: 0)
        #expect(try late.call(.mkdir, "new").errno == 0 && world.blocklist.isEmpty)
    }

    @Test func openFileOutlivesItsSubvolume() throws {
        let client = world.addClient()
        try world.command("fs subvolume create", ["sub_name": "v", "path": "/v"])
        let inode = try write(client, at: 0, to: "v/file")
        client.report(inode)
        #expect(try world.command("fs subvolume rm", ["sub_name": "v"]).errno == 0)
        world.run(seconds: 20)
        #expect(try client.call(.lookup, "v").errno == ENOENT)
        #expect(client.files[inode]?.grant.rights.contains(.write) == true && world.data.count == 1)
        #expect(try client.call(.getattr, "", base: inode).size == 1)
        #expect(world.beacon.statistics.waits.contains { $0.hasSuffix("client.\(client.id) to close its files") })
        client.forgetAll()
        world.run { world.data.isEmpty }
    }

    @Test func checkReportsObjectsWithoutAFile() throws {
        let client = world.addClient()
        for index in 0..<8 { client.report(try write(client, at: 0, to: "f\(index)")) }
        #expect(try world.command("fs check", ["data": "true"]).errno == 0)
        for name in ["ffff.00000000", "5000001.00000002", "notes"] { world.data[name] = .init(data: [1]) }
        #expect(try world.command("fs check").errno == 0)
        let result = try world.command("fs check", ["data": "true", "repair": "true"])
        #expect(result.errno == EUCLEAN && result.report?.text.hasSuffix("3 problem(s) found, 0 repaired") == true)
        #expect(world.data.count == 11)
    }

    @Test func serverWithoutOSDsStopsRenewingSessions() {
        let client = world.addClient()
        world.server.isPartitioned = true
        world.run(seconds: 6)
        let renewals = client.renewals
        world.run(seconds: 60)
        #expect(client.renewals == renewals && world.blocklist.isEmpty)
    }

    @Test func unresponsiveClientIsReportedAndFailsSnapshots() throws {
        let (stuck, other) = (world.addClient(), world.addClient())
        _ = try write(stuck, at: 0, to: "file")
        stuck.isStuck = true
        #expect(try other.call(.makeSnapshot, "/s").errno == EBUSY)
        var content: [UInt8]?
        other.read("file") { content = $0 }
        world.run(seconds: 40)
        let lines = world.beacon.problems.filter { $0.check == .lateRelease }.map(\.line)
        let line = try #require(lines.first { $0.contains("client.\(stuck.id) has not released /file") })
        #expect(line.hasSuffix("waiting: client.\(other.id)"))
        #expect(content == nil && world.blocklist.isEmpty)
        let third = world.addClient()
        third.request(.mkdir, "new") { _ in }
        world.run(seconds: 30)
        let wait = try #require(world.core.oldestWait)
        #expect(wait.seconds >= 29 && wait.reason?.contains("waits for client.\(stuck.id) to release /") == true)
        #expect(try world.command("fs client evict", ["id": "\(stuck.id)"]).errno == 0)
        world.run { content != nil }
    }

    @Test func clientThatIgnoresRecallsHitsTheCapabilityLimit() throws {
        (world.limits.recallAbove, world.limits.capabilities) = (10, 20)
        world.startServer()
        let client = world.addClient()
        let results = try (0..<30).map { try client.call(.create, "f\($0)", arguments: [0: 0x42]).errno }
        world.run(seconds: 2)
        #expect(results.first == 0 && results.last == EMFILE && client.recalls > 0)
        #expect(world.beacon.statistics.capabilities == 20 && world.beacon.problems.map(\.check) == [.recall])
    }

    @Test func sparseFilesNeitherRaiseTheWriteLimitNorOverflowAQuota() throws {
        let client = world.addClient()
        try world.command("fs subvolume create", ["sub_name": "v", "path": "/v", "size": "1"])
        for index in 0..<120 {
            try client.call(.mknod, "v/\(index)")
            #expect(try client.call(.setattr, "v/\(index)", arguments: [32: 4095, 44: 0x20]).errno == 0)
        }
        #expect(try world.command("fs subvolume info", ["sub_name": "v"]).errno == 0)
        let limits = try (0..<5).map { _ in client.files[try write(client, at: 0, to: "v/0")]?.grant.limit }
        #expect(limits.allSatisfy { $0 == FileLimits.objectSize })
    }

    @Test func pathRestrictedKeyCannotAccessOtherPaths() throws {
        let administrator = world.addClient()
        for path in ["web", "web/inner", "mail"] { try administrator.call(.mkdir, path) }
        let (secret, mail) = (
            try write(administrator, at: 0, to: "mail/secret"), try administrator.call(.lookup, "mail").inode
        )
        try administrator.call(.makeSnapshot, "/s")
        let grant = "allow rw fsname=files path=/web"
        #expect(world.addClient(grant).isRefused && world.addClient("allow rw fsname=other", root: "/web").isRefused)
        for refused in world.clients.suffix(2) { refused.isAlive = false }
        let client = world.addClient(grant, root: "/web"), own = try write(client, at: 0, to: "web/own")
        for path in ["", "mail", "mail/secret", "mail/absent", "webs", "/s/mail/secret", "/web/mail"] {
            #expect(try client.call(.getattr, path).errno == EACCES, "\(path)")
        }
        for inode in [secret, mail] { #expect(try client.call(.lookupInode, "", base: inode).errno == EACCES) }
        #expect(try client.call(.lookupParent, "web").errno == EACCES && client.call(.lookup, "web").errno == EACCES)
        #expect(
            try client.call(.link, "web/copy", "mail/secret").errno == EACCES
                && client.call(.rename, "mail/x", "web/own").errno == EACCES)
        #expect(try client.call(.rmdir, "web").errno == EACCES && client.call(.getattr, "web//s/inner").errno == 0)

        // After a takeover, the client can reclaim its own capabilities, but not a forged one.
        world.startServer()
        #expect(try client.call(.getattr, "", base: own).errno == 0)
        client.files[secret] = client.files[own]
        world.startServer()
        world.run { world.blocklist.contains(client.address) }
    }

    @Test(arguments: ["allow rw root_squash", "allow rw path=/a uid=5", "allow w", "allow rw path=\"/a", "rw"])
    func grantThatIsNotUnderstoodIsRefused(text: String) { #expect(PathGrants(text, in: "files") == nil) }

    @Test func checkFindsAndRepairsDamage() throws {
        // With a single leaf, the test can corrupt rows without cache misses.
        world.limits = ServerLimits()
        world.startServer()
        let client = world.addClient()
        let directory = try client.call(.mkdir, "d").inode
        let inodes = try ["orphan", "lost", "miscounted", "garbled"].map { try client.call(.mknod, "d/\($0)").inode }
        for inode in client.files.keys.sorted() { client.forget(inode) }
        world.run(seconds: 1)
        world.restart { tree in
            try tree.set(Bytes("orphan"), in: directory, to: nil)
            try tree.set(inodes[1], to: nil)
            try tree.update(inodes[2]) { $0.links = 5 }
            try tree.store.set(RowKey.inode(inodes[3]), to: Bytes(repeating: 0, count: 20))
        }
        #expect(try client.call(.getattr, "d/garbled").errno == EIO && client.call(.getattr, "d/miscounted").errno == 0)
        #expect(world.beacon.problems.map(\.check) == [.damage])
        let found = try world.command("fs check")
        #expect(found.errno == EUCLEAN && found.report?.text.hasSuffix("7 problem(s) found, 0 repaired") == true)
        #expect(try world.command("fs check", ["repair": "true"]).errno == 0)
        #expect(try world.command("fs check").errno == 0 && world.beacon.problems.isEmpty)
        #expect(
            try client.list("d").keys.sorted() == ["miscounted"]
                && client.list("lost+found").keys.sorted() == ["\(inodes[0])"])
    }
}
