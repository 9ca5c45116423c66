import ArgumentParser
import CommandSupport
import Glibc
import ObjectStore
import Protocol
import RADOS
import RBD
import Reports
import Storage
import Wire

extension RadosCommand {
    struct Export: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "export", abstract: "Write all objects of a pool to a file, without snapshots.")
        @Argument(help: "The file, - for standard output.") var file = "-"
        @OptionGroup var options: PoolOptions
        func run(in rados: RadosAdministration) async throws { try await rados.export(to: file) }
    }

    struct Import: DestructiveRadosCommand {
        static let configuration = CommandConfiguration(
            commandName: "import",
            abstract: "Import the objects of a file of `export`. Objects with the same names are replaced.")
        @Argument(help: "The file.") var file: String
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var options: PoolOptions
        func losses(in rados: RadosAdministration) async throws -> [Plan.Item] { try await rados.replaced(by: file) }
        func perform(in rados: RadosAdministration) async throws { try await rados.importObjects(from: file) }
    }

    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge", abstract: "Remove all objects of a pool.")
        @Argument(help: "The pool's name.") var name: Name
        @Flag(help: "Confirm the loss of all its objects.") var yesIReallyReallyMeanIt = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withRadosAdministration(name) { rados in
                try await rados.requirePurgeable(isConfirmed: yesIReallyReallyMeanIt || planOptions.dryRun)
                let all = Plan.Item(
                    "objects", id: "\(try await rados.openPool().id)", name: name, "all, also of images")
                try await rados.carryOut("purge", losing: [all], planOptions) { try await $0.purge() }
            }
        }
    }
}

// `rados export` and `import`: the objects of a pool in a file, with their attributes and omaps, but without snapshots.
extension RadosAdministration {
    /// The magic string at the start of an export file.
    private static let exportMagic = Bytes("nacre objects 1\n")

    /// A length-prefixed record of the file.
    private enum Part {
        /// An object begins. The parts that follow belong to it.
        case object(ObjectName, [Attribute])
        case data(Bytes)
        case entries([KeyValue])
        /// The end of the file, with the number of objects.
        case end(UInt64)

        /// The maximum size of a record: the data of one request, or omap entries with their lengths.
        static let limit = 64 << 20

        var encoded: Bytes {
            Bytes.encoding { writer in
                switch self {
                case .object(let name, let attributes):
                    writer.writeU8(1)
                    writer.writeBytes(Bytes(name.bytes))
                    writer.writeArray(attributes) { $1.encode(into: &$0) }
                case .data(let data):
                    writer.writeU8(2)
                    writer.writeBytes(data)
                case .entries(let entries):
                    writer.writeU8(3)
                    writer.writeArray(entries) { $1.encode(into: &$0) }
                case .end(let count):
                    writer.writeU8(4)
                    writer.writeU64(count)
                }
            }
        }

        init(decoding bytes: Bytes) throws(WireError) {
            var reader = ByteReader(bytes)
            switch try reader.readU8() {
            case 1:
                guard let name = ObjectName(try reader.readBytes(atMost: ObjectName.limit).array) else {
                    throw WireError("an object has no name")
                }
                self = .object(
                    name,
                    try reader.readArray(atMost: OperationLimits.attributes) { r throws(WireError) in
                        try Attribute(from: &r)
                    })
            case 2: self = .data(try reader.readBytes(atMost: Self.limit))
            case 3:
                self = .entries(
                    try reader.readArray(atMost: StorageLimits.omapEntries) { r throws(WireError) in
                        try KeyValue(from: &r)
                    })
            case 4: self = .end(try reader.readU64())
            case let kind: throw WireError("a part of kind \(kind) is unknown")
            }
            try reader.expectEnd()
        }
    }

    /// Writes all objects of the pool to a file, or standard output for `-`.
    fileprivate func export(to file: String) async throws(CommandError) {
        let pool = try await openWholePool()
        // An existing file remains until the new one is complete.
        let isStandard = file == "-", new = isStandard ? file : file + LocalFile.newEnding
        if !isStandard { unlink(new) }
        let output = try OutputFile(new)
        func write(_ part: Part) throws(CommandError) {
            let bytes = part.encoded
            try output.write(Bytes.encoding { $0.writeU32(UInt32(bytes.count)) })
            try output.write(bytes)
        }
        try output.write(Self.exportMagic)
        var count: UInt64 = 0
        do {
            var next: ListingPosition? = ListingPosition(0)
            while let position = next {
                let listing = try await pool.list(from: position, prefix: .empty)
                for name in listing.names {
                    // An object that was removed in the meantime is skipped.
                    guard let attributes = try await pool.attributesIfPresent(of: name) else { continue }
                    count += 1
                    try write(.object(name, attributes))
                    try await pool.readParts(of: name) { _, data in if !data.isEmpty { try write(.data(data)) } }
                    for entries in Self.batches(try await pool.allOmapEntries(of: name)) {
                        try write(.entries(entries))
                    }
                }
                next = listing.next
            }
        } catch {
            throw transferFailure("exporting", error)
        }
        try write(.end(count))
        try output.complete()
        guard isStandard || rename(new, file) == 0 else {
            let code = errno
            throw CommandError(errno: Self.status, "\(file): \(String(cString: strerror(code)))")
        }
    }

    /// The objects of the pool that an import would replace. Throws if the file is truncated.
    fileprivate func replaced(by file: String) async throws(CommandError) -> [Plan.Item] {
        let pool = try await openWholePool()
        let input = try ImportFile(file)
        do {
            guard try input.read(Self.exportMagic.count) == Self.exportMagic else {
                throw CommandError(errno: Self.status, "\(file) is no export of `nacre rados export`")
            }
            var found: [Plan.Item] = []
            while let part = try Self.readPart(input, file) {
                if case .end = part { break }
                guard case .object(let name, _) = part, try await pool.attributesIfPresent(of: name) != nil else {
                    continue
                }
                found.append(Plan.Item("object", id: "\(name)", name: Name("\(name)")))
            }
            // The import reads the file again.
            try input.rewind()
            return found
        } catch {
            throw transferFailure("importing", error)
        }
    }

    /// Writes the objects in a file to the pool. Objects with the same names are replaced, others stay.
    fileprivate func importObjects(from file: String) async throws(CommandError) {
        let pool = try await openWholePool()
        let input = try ImportFile(file)
        do {
            _ = try input.read(Self.exportMagic.count)
            var current: (name: ObjectName, offset: UInt64)?
            while let part = try Self.readPart(input, file) {
                switch part {
                case .object(let name, let attributes):
                    current = (name, 0)
                    try await pool.replace(name, with: .empty, attributes: attributes)
                case .data(let data):
                    guard let location = current else { throw WireError("data belongs to no object") }
                    try await pool.perform([.write(offset: location.offset, data: data)], on: location.name)
                    current?.offset += UInt64(data.count)
                case .entries(let entries):
                    guard let location = current else { throw WireError("entries belong to no object") }
                    try await pool.perform([.setOmap(entries: entries)], on: location.name)
                case .end(let count):
                    return output.printMessage("\(count) objects are imported to pool '\(poolName)'")
                }
            }
        } catch {
            throw transferFailure("importing", error)
        }
    }

    fileprivate func requirePurgeable(isConfirmed: Bool) async throws(CommandError) {
        guard isConfirmed else {
            throw CommandError(
                errno: Self.status,
                "this DESTROYS all objects of pool '\(poolName)', images among them: add --yes-i-really-really-mean-it")
        }
        _ = try await openWholePool()
        do {
            if let use = try await cluster.uses(ofPool: poolName).first {
                throw CommandError(
                    errno: Self.status, "pool '\(poolName)' is left as it is: \(use) needs it, so remove that first")
            }
        } catch {
            throw transferFailure("purging", error)
        }
    }

    /// Removes all objects of the pool.
    fileprivate func purge() async throws(CommandError) {
        let pool = try await openWholePool()
        do {
            var next: ListingPosition? = ListingPosition(0)
            while let position = next {
                let listing = try await pool.list(from: position, prefix: .empty)
                for name in listing.names {
                    do throws(RADOSError) { try await pool.perform([.remove], on: name) } catch {
                        guard error.errno == ENOENT else { throw error }
                    }
                }
                next = listing.next
            }
        } catch {
            throw transferFailure("purging", error)
        }
        output.printMessage("all objects of pool '\(poolName)' are removed")
    }

    // MARK: Parts

    /// Opens the pool across all namespaces, so that objects have their full names.
    private func openWholePool() async throws(CommandError) -> RADOSPool {
        var whole = RadosAdministration(cluster: cluster, pool: poolName, output: output, write: write)
        whole.poolID = poolID
        return try await whole.openPool()
    }

    private static func readPart(_ input: ImportFile, _ file: String) throws -> Part? {
        var reader = ByteReader(try input.read(4))
        guard reader.remaining == 4 else { throw WireError("\(file) ends too early: it was not exported to its end") }
        let length = Int(try reader.readU32())
        guard length <= Part.limit else { throw WireError("\(file) is damaged") }
        let bytes = try input.read(length)
        guard bytes.count == length else {
            throw WireError("\(file) ends too early: it was not exported to its end")
        }
        return try Part(decoding: bytes)
    }

    /// Splits entries into as many parts as needed to fit into requests.
    static func batches(_ entries: [KeyValue]) -> [[KeyValue]] {
        var (batches, size) = ([[KeyValue]](), 0)
        for entry in entries {
            let bytes = entry.key.count + entry.value.count
            if batches.isEmpty || size + bytes > 4 << 20 || batches[batches.count - 1].count == 256 {
                batches.append([])
                size = 0
            }
            batches[batches.count - 1].append(entry)
            size += bytes
        }
        return batches
    }

    private func transferFailure(_ doing: String, _ error: any Error) -> CommandError {
        if let error = error as? CommandError { return error }
        return CommandError(errno: Self.status, "error \(doing) pool '\(poolName)': \(error)")
    }
}
