import ArgumentParser
import CommandSupport
import Glibc
import Protocol
import RADOS
import Reports
import Storage
import Wire

/// Commands of `rados` on whole objects and their data.
extension RadosCommand {
    struct Put: RadosPoolCommand {
        static let configuration = CommandConfiguration(commandName: "put", abstract: "Write a file to an object.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The file, - for standard input.") var file: String
        @Option(help: "The offset in the object. The rest of the object stays unchanged.") var offset: UInt64 = 0
        @Option(
            name: .customShort("b"),
            help: ArgumentHelp("For scripts written for Ceph: bytes of a request.", visibility: .hidden))
        var blockSize: UInt64?
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let limit = Int(StorageLimits.objectSize)
            let data = try LocalFile.read(file, atMost: limit, what: "an object")
            guard offset <= limit, data.count <= limit - Int(offset) else {
                throw rados.failure("putting", object, errno: EFBIG)
            }
            try await rados.run("putting", object) { pool, name in
                var position = min(RadosAdministration.part, data.count)
                let first = data[0..<position]
                // At offset 0, the file replaces the whole object.
                let begin: ObjectOperation = offset == 0 ? .writeFull(data: first) : .write(offset: offset, data: first)
                try await pool.perform([begin], on: name)
                while position < data.count {
                    let next = data[position..<min(position + RadosAdministration.part, data.count)]
                    try await pool.perform([.write(offset: offset + UInt64(position), data: next)], on: name)
                    position += next.count
                }
            }
        }
    }

    struct Get: RadosPoolCommand {
        static let configuration = CommandConfiguration(commandName: "get", abstract: "Write an object to a file.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The file, - for standard output.") var file: String
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let whole = try await rados.run("getting", object) { pool, name in
                var whole: [UInt8] = []
                while true {
                    let step = ObjectOperation.read(
                        offset: UInt64(whole.count), length: UInt32(RadosAdministration.part))
                    let part = try await pool.perform([step], on: name).first ?? .empty
                    whole += part.array
                    if part.count < RadosAdministration.part { return whole }
                }
            }
            try LocalFile.write(Bytes(whole), to: file)
        }
    }

    struct Append: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "append", abstract: "Add a file to the end of an object.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The file, - for standard input.") var file: String
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let data = try LocalFile.read(file, atMost: StorageLimits.writeSize, what: "what is appended at once")
            try await rados.run("appending", object) { try await $0.perform([.append(data: data)], on: $1) }
        }
    }

    struct Truncate: DestructiveRadosCommand {
        static let configuration = CommandConfiguration(commandName: "truncate", abstract: "Set an object's size.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "Its size in bytes.") var length: UInt64
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var options: PoolOptions

        func losses(in rados: RadosAdministration) async throws -> [Plan.Item] {
            guard length <= StorageLimits.objectSize else { throw rados.failure("truncating", object, errno: EFBIG) }
            let size = try await rados.size(of: object, for: "truncating") ?? 0
            return size > length ? [rados.item("data", of: object, "the \(size - length) bytes beyond \(length)")] : []
        }

        func perform(in rados: RadosAdministration) async throws {
            try await rados.run("truncating", object) { try await $0.perform([.truncate(size: length)], on: $1) }
        }
    }

    struct Create: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Create an empty object. Fails if it exists.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            try await rados.run("creating", object) { try await $0.perform([.create(exclusive: true)], on: $1) }
        }
    }

    struct Touch: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "touch", abstract: "Create an empty object, unless it exists.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions
        func run(in rados: RadosAdministration) async throws { try await rados.touch(object) }
    }

    struct Hint: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "set-alloc-hint", abstract: "Accepted for scripts, without effect.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "Bytes that it will have.") var size: UInt64
        @Argument(help: "Bytes of a write.") var writeSize: UInt64
        @OptionGroup var options: PoolOptions
        func run(in rados: RadosAdministration) async throws { try await rados.touch(object) }
    }

    struct Copy: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "cp", abstract: "Copy an object with its attributes and its map.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The copy. Default: the same name.") var copy: String?
        @Option(help: "The pool of the copy.") var targetPool: Name?
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            guard copy != nil || targetPool != nil else {
                throw CommandError(
                    errno: EINVAL, "the copy needs a destination: give another name or --target-pool", isUsage: true)
            }
            let destination = RadosAdministration(
                cluster: rados.cluster, pool: targetPool ?? rados.poolName, namespace: rados.namespace,
                output: rados.output, write: rados.write)
            let location = try await destination.openPool()
            let name = copy ?? object
            let source = try await rados.openPool()
            guard name != object || location.id != source.id else {
                throw CommandError(
                    errno: EINVAL, "\(rados.poolName)/\(object) would be its own copy: give another name")
            }
            let entries = try await rados.readOmapEntries("getting omap vals", object)
            try await rados.run("copying", object) { pool, from in
                guard let to = ObjectName(Array(name.utf8)) else {
                    throw RADOSError(errno: ENAMETOOLONG, "the name of the copy is too long")
                }
                let attributes = try await pool.allAttributes(of: from)
                try await pool.readParts(of: from) { offset, data in
                    if offset == 0 {
                        try await location.replace(to, with: data, attributes: attributes)
                    } else {
                        try await location.perform([.write(offset: offset, data: data)], on: to)
                    }
                }
                for part in RadosAdministration.batches(entries) {
                    try await location.perform([.setOmap(entries: part)], on: to)
                }
            }
        }
    }

    struct Remove: DestructiveRadosCommand {
        static let configuration = CommandConfiguration(commandName: "rm", abstract: "Remove objects.")
        @Argument(help: "The objects.") var objects: [String]
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var options: PoolOptions

        func losses(in rados: RadosAdministration) async throws -> [Plan.Item] {
            try await rados.items("object", of: objects, for: "removing")
        }

        /// Stops at the first object that cannot be removed.
        func perform(in rados: RadosAdministration) async throws {
            for object in objects {
                try await rados.run("removing", object) { try await $0.perform([.remove], on: $1) }
            }
        }
    }

    struct Stat: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "stat", abstract: "Show an object's size and when it was changed.", aliases: ["stat2"])
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        private struct Reply: Report {
            var pool: Name
            var name: String
            var size: UInt64
            var mtime: String
            var version: String
        }

        func run(in rados: RadosAdministration) async throws {
            let status = try await rados.run("stat-ing", object) { pool, name in
                try ObjectStatus(decoding: try await pool.perform([.stat], on: name).first ?? .empty)
            }
            let reply = Reply(
                pool: rados.poolName, name: object, size: status.size,
                mtime: TimeText.local(nanoseconds: status.modified), version: status.version.description)
            rados.output.show(reply) { "\($0.pool)/\($0.name) mtime \($0.mtime), size \($0.size)" }
        }
    }

    struct ListSnapshots: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "listsnaps", abstract: "Show the versions of an object that are kept for snapshots.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let found = try await rados.run("listing snaps of", object) { pool, name in
                var reader = ByteReader(try await pool.perform([.listSnaps], on: name).first ?? .empty)
                return try ObjectSnapshots(from: &reader)
            }
            var clones = found.clones.map { clone in
                VersionReport.Clone(
                    id: .number(clone.id.rawValue), snapshots: clone.snaps.map(\.rawValue).sorted(), size: clone.size,
                    overlaps: clone.overlap.map { .init(start: $0.lowerBound, length: UInt64($0.count)) })
            }
            if let size = found.headSize { clones.append(.init(id: .head, snapshots: [], size: size, overlaps: nil)) }
            rados.output.show(VersionReport(name: object, clones: clones)) { report in
                "\(report.name):\ncloneid\tsnaps\tsize\toverlap\n" + report.clones.map { $0.line + "\n" }.joined()
            }
        }
    }
}

/// The output of `rados listsnaps`.
private struct VersionReport: Report {
    struct Range: Codable {
        var start: UInt64
        var length: UInt64
    }

    struct Clone: Codable {
        /// A snapshot ID, or `head` for the object itself.
        enum ID: Codable {
            case number(UInt64)
            case head

            init(from decoder: any Decoder) throws {
                self = (try? decoder.singleValueContainer().decode(UInt64.self)).map { .number($0) } ?? .head
            }

            func encode(to encoder: any Encoder) throws {
                var container = encoder.singleValueContainer()
                switch self {
                case .number(let number): try container.encode(number)
                case .head: try container.encode("head")
                }
            }
        }

        var id: ID
        var snapshots: [UInt64]
        var size: UInt64
        var overlaps: [Range]?

        var line: String {
            guard case .number(let number) = id else { return "head\t-\t\(size)" }
            let same = (overlaps ?? []).map { "\($0.start)~\($0.length)" }.joined(separator: ",")
            return "\(number)\t\(snapshots.map(String.init).joined(separator: ","))\t\(size)\t[\(same)]"
        }
    }

    var name: String
    var clones: [Clone]
}

extension RadosAdministration {
    /// Creates an empty object, unless it exists.
    fileprivate func touch(_ object: String) async throws(CommandError) {
        try await run("touching", object) { try await $0.perform([.create(exclusive: false)], on: $1) }
    }
}
