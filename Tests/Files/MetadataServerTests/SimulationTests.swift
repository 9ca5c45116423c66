import Conditions
import FileFormat
import FileWire
import Glibc
import Testing
import Wire

/// Three clients work on shared files while servers crash and sockets break. All that they see must equal a model.
@Suite struct SimulationTests {
    private final class Content { var bytes: [UInt8] = [] }

    private final class Run {
        let world: World
        var model: [String: Content] = [:]
        var snapshots: [String: [String: UInt64]] = [:]
        /// The paths that each client is using. Operations that run at the same time use different files.
        var busy: [UInt64: [String]] = [:]
        let directories = ["a", "b", "b/c"]
        /// With several ranks, these directories are subvolumes.
        let subvolumes: [String]

        init(_ random: Seeded, ranks: Int = 1) throws {
            (world, subvolumes) = (World(random, ranks: ranks), ranks > 1 ? ["a", "b"] : [])
            for isLinux in [false, true, true] { _ = world.addClient(isLinux: isLinux) }
            for name in subvolumes {
                #expect(try world.command("fs subvolume create", ["sub_name": name, "path": "/\(name)"]).errno == 0)
            }
            for directory in directories.dropFirst(subvolumes.count) {
                #expect(try world.clients[0].call(.mkdir, directory).errno == 0)
            }
        }

        func number(below limit: Int) -> Int { Int.random(in: 0..<limit, using: &world.random) }

        var sizes: [String: UInt64] { model.mapValues { UInt64($0.bytes.count) } }

        func begin(_ client: ModelClient) {
            let paths = (0..<2).map { _ in "\(directories[number(below: 3)])/f\(number(below: 6))" },
                used = busy.values.joined()
            guard
                !paths.contains(where: { path in
                    used.contains { $0 == path || model[$0] != nil && model[$0] === model[path] }
                })
            else { return }
            let (path, other, content) = (paths[0], paths[1], model[paths[0]])
            busy[client.id] = paths
            func expect(_ errno: Int32, _ change: @escaping () -> Void) -> (ModelClient.Reply) -> Void {
                { [self] reply in
                    #expect(reply.errno == errno, "\(paths)")
                    if errno == 0 { change() }
                    busy[client.id] = nil
                }
            }
            let missing = content == nil ? ENOENT : 0
            switch number(below: 10) {
            case 1...2 where !subvolumes.isEmpty && path.first != other.first: busy[client.id] = nil
            case 0: client.request(.unlink, path, then: expect(missing) { [self] in model[path] = nil })
            case 1:
                client.request(
                    .rename, other, path,
                    then: expect(missing) { [self] in
                        if model[other] !== content { (model[other], model[path]) = (content, nil) }
                    })
            case 2:
                client.request(
                    .link, other, path,
                    then: expect(content != nil && model[other] != nil ? EEXIST : missing) { [self] in
                        model[other] = content
                    })
            case 3:
                let size = number(below: 12)
                client.request(
                    .setattr, path, arguments: [28: UInt32(size), 44: 0x20],
                    then: expect(missing) { content?.bytes = content?.bytes.resized(to: size) ?? [] })
            case 4...6 where content != nil:
                client.read(path) { [self] in
                    #expect($0 == content?.bytes, "\(path)")
                    busy[client.id] = nil
                }
            default:
                let (byte, offset) = (UInt8(1 + number(below: 255)), number(below: 16))
                client.write(byte, at: offset, to: path) { [self] _ in
                    model[path] = content ?? Content()
                    model[path]?.bytes = (content?.bytes ?? []).setting(byte, at: offset)
                    busy[client.id] = nil
                }
            }
        }

        func step() {
            let client = world.clients[number(below: 3)]
            switch number(below: 400) {
            case 0: world.startServer(number(below: world.servers.count))
            case 1, 2: client.resume(with: number(below: world.servers.count))
            case 3..<60 where busy[client.id] == nil: begin(client)
            case 60..<90 where busy[client.id] == nil:
                guard let inode = client.files.keys.sorted().randomElement(using: &world.random) else { break }
                if Bool.random(using: &world.random) { client.close(inode) } else { client.forget(inode) }
            default: world.step()
            }
            for rights in client.files.values.map(\.grant.rights)
            where rights.overlaps(.write) && rights.overlaps(.cacheData) && !rights.overlaps(.buffer) {
                Issue.record("a client would write past its cache")
            }
            for (one, other) in [(0, 1), (0, 2), (1, 2)] {
                for (inode, file) in world.clients[one].files {
                    guard let otherRights = world.clients[other].files[inode]?.grant.rights else { continue }
                    if file.grant.rights.conflicts.overlaps(otherRights) {
                        Issue.record("two clients have conflicting bits on \(inode)")
                    }
                }
            }
        }

        func listing(below prefix: String) throws -> [String: UInt64] {
            var found: [String: UInt64] = [:]
            for directory in directories {
                for (name, size) in try world.clients[0].list(prefix + directory) where name != "c" {
                    found["\(directory)/\(name)"] = size
                }
            }
            return found
        }

        func changeSnapshots(_ iteration: Int) throws {
            world.run { busy.isEmpty }
            #expect(try world.clients[1].call(.makeSnapshot, "/s\(iteration)").errno == 0)
            snapshots["s\(iteration)"] = sizes
            for (name, sizes) in snapshots.sorted(by: { $0.key < $1.key }) {
                #expect(try listing(below: "/\(name)/") == sizes, "snapshot \(name)")
                guard number(below: 3) == 0 else { continue }
                #expect(try world.clients[2].call(.removeSnapshot, "/\(name)").errno == 0)
                snapshots[name] = nil
            }
        }
    }

    @Test(arguments: 0..<3 as Range<UInt64>) func filesMatchTheModelWhileServersCrash(offset: UInt64) throws {
        let run = try Run(Seeded(seed: Seeded("files").seed &+ offset)), world = run.world
        for iteration in 0..<5 {
            for _ in 0..<4000 { run.step() }
            try run.changeSnapshots(iteration)
        }
        #expect(world.blocklist.isEmpty && world.record.ranks[0].since > 10)
        for client in world.clients { for inode in client.files.keys.sorted() { client.close(inode) } }
        world.run(seconds: 2)
        #expect(try run.listing(below: "") == run.sizes)
        #expect(try world.command("fs check").errno == 0)

        // Without files and snapshots, nothing is left in the pools.
        for path in run.model.keys.sorted() { #expect(try world.clients[0].call(.unlink, path).errno == 0) }
        for name in run.snapshots.keys.sorted() {
            #expect(try world.clients[0].call(.removeSnapshot, "/\(name)").errno == 0)
        }
        for client in world.clients { for inode in client.files.keys.sorted() { client.forget(inode) } }
        world.run(seconds: 30)
        #expect(world.data.isEmpty && !world.metadata.keys.contains { $0.hasPrefix("log") })
        let rows = world.metadata.filter { $0.key.hasPrefix("leaf") }.flatMap(\.value.omap.keys).filter {
            !RowKey.isResident($0)
        }
        #expect(rows.count == 4 + 3, "the inodes and the names of the directories")
    }

    /// Each migration starts with idle clients, which become busy while it runs.
    @Test(arguments: 0..<3 as Range<UInt64>) func filesMatchTheModelWhileSubvolumesMigrate(offset: UInt64) throws {
        let run = try Run(Seeded(seed: Seeded("ranks").seed &+ offset), ranks: 3), world = run.world
        world.callsTimeOut = true
        var results: [Int32] = []
        for iteration in 0..<12 {
            world.run { run.busy.isEmpty }
            for client in world.clients { client.forgetAll() }
            world.run(seconds: 2)
            for name in run.subvolumes {
                let arguments = ["sub_name": name, "pin_type": "export", "pin_setting": "\(run.number(below: 3))"]
                world.relay("fs subvolume pin", arguments, to: 0) { results.append($0.errno) }
            }
            for _ in 0..<run.number(below: 400) {
                if run.number(below: 100) == 0 { world.startServer(run.number(below: 3)) }
                world.step()
            }
            for _ in 0..<1500 { run.step() }
            world.run { results.count == 2 * iteration + 2 }
        }
        #expect(
            results.allSatisfy { $0 == 0 || $0 == EBUSY } && results.count { $0 == 0 } > 8 && world.blocklist.isEmpty)
        world.run { run.busy.isEmpty }
        for client in world.clients { client.forgetAll() }
        #expect(try run.listing(below: "") == run.sizes)
        #expect(try world.command("fs check", ["data": "true"]).errno == 0)

        // After the subvolumes are removed, no rank has rows or objects of them.
        for client in world.clients { client.forgetAll() }
        for name in run.subvolumes { #expect(try world.command("fs subvolume rm", ["sub_name": name]).errno == 0) }
        world.run(seconds: 90)
        #expect(try world.clients[0].list("").isEmpty && world.beacon.usedRanks == 1)
        #expect(world.data.isEmpty && !world.metadata.keys.contains { $0.hasPrefix("move") })
        let rows = world.metadata.filter { $0.key.hasPrefix("leaf") }.flatMap(\.value.omap.keys)
        #expect(rows.count { !RowKey.isResident($0) } == 1, "the inode of the root")
    }

    /// Set `NACRE_SEED` to repeat a run.
    @Suite struct FuzzTests {
        @Test func damagedMessagesEndOnlyTheirSession() throws {
            let run = try Run(Seeded("file messages")), world = run.world
            world.record.sessionTimeout = 5
            world.publish()
            for _ in 0..<Seeded.rounds(40) {
                let client = world.addClient()
                client.tamper = { message in
                    guard run.number(below: 3) == 0, !message.front.isEmpty else { return }
                    message.front = Bytes(world.random.mutated(message.front.array))
                }
                for _ in 0..<40 {
                    let paths = (0..<2).map { _ in
                        ["a", "b", "b/c", "a/x", "b/c/y", "", "/s", "/s/a", "a//"][run.number(below: 9)]
                    }
                    let arguments = [
                        run.number(below: 52): UInt32.random(in: 0...UInt32.max, using: &world.random)
                            >> UInt32(run.number(below: 32))
                    ]
                    client.request(
                        FileRequest.Operation.allCases.randomElement(using: &world.random) ?? .lookup, paths[0],
                        paths[1],
                        arguments: arguments
                    ) { _ in }
                    if let (inode, file) = client.files.max(by: { $0.key < $1.key }) {
                        file.isDirty = true
                        client.report(inode)
                    }
                    for _ in 0..<8 { world.step() }
                }
                client.isAlive = false
                try world.command("fs client evict", ["id": "\(client.id)"])
            }
            #expect(try world.clients[0].call(.mkdir, "after").errno == 0)
            #expect(try world.command("fs check").errno == 0)
            #expect(world.clients.prefix(3).allSatisfy { !world.blocklist.contains($0.address) })
        }
    }
}
