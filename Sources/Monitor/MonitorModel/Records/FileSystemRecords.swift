import Authentication
import Wire

extension MonitorRecords {
    private static let fileSystemPrefix = "fs/"

    package static func fileSystemKey(_ name: Name) -> Bytes { Bytes(fileSystemPrefix + name.text) }

    package static func isFileSystem(_ key: Bytes) -> Bool { String(key).hasPrefix(fileSystemPrefix) }

    package func fileSystem(_ name: Name) -> FileSystemRecord? {
        self[Self.fileSystemKey(name)].flatMap { try? FileSystemRecord(json: $0) }
    }

    /// All file systems, the oldest first.
    package var fileSystems: [FileSystemRecord] {
        withPrefix(Bytes(Self.fileSystemPrefix)).compactMap { try? FileSystemRecord(json: $0.value) }.sorted {
            $0.id < $1.id
        }
    }

    /// The `mds` capability of an entity. An administrator who has none may do everything.
    package func metadataCapability(of entity: EntityName) -> String {
        guard let words = self.entity(entity)?.capabilities else { return "" }
        return words["mds"] ?? (Capabilities(words: words).allowsMonitor(.all) ? "allow *" : "")
    }

    /// True if an entity can open some files for writing, but lacks write permission for part of their data pool.
    package func mayLackDataRights(_ entity: EntityName) -> Bool {
        guard let words = self.entity(entity)?.capabilities else { return false }
        let grants = metadataCapability(of: entity).split { ",;".contains($0) }
            .map { $0.filter { !"\"'".contains($0) }.split(whereSeparator: \.isWhitespace) }
        let names = grants.filter { $0.dropFirst().first != "r" }.map {
            $0.first { $0.hasPrefix("fsname=") } ?? "fsname=*"
        }
        return fileSystems.contains { fileSystem in
            let pool = FileSystemPool(of: fileSystem.name, .data).name
            return names.contains { $0 == "fsname=*" || $0 == "fsname=\(fileSystem.name)" }
                && !Capabilities(words: words).rights(in: pool, for: FileSystemPool.application).poolWide.contains(
                    .write)
        }
    }
}

extension MapDraft {
    /// Stores a file system as of this epoch.
    package mutating func set(_ fileSystem: FileSystemRecord) {
        var record = fileSystem
        record.epoch = epoch.rawValue
        setRecord(MonitorRecords.fileSystemKey(record.name), to: record.json())
    }

    /// Makes all OSDs refuse a metadata server that may still run.
    package mutating func fence(_ server: FileSystemRecord.Server, now: UInt64) {
        blocklist(server.instance, until: now + 86_400)
    }
}
