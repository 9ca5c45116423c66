import CSupport
import ClusterMap
import Glibc
import KeyValueStore
import MapArchive
import Wire

/// Why a monitor cannot start or continue: an errno, and one line that names the problem and what to do.
package struct MonitorError: Error, Hashable, CustomStringConvertible {
    /// The errno, which is the command's exit status.
    package let errno: Int32
    package let description: String

    package init(errno: Int32, _ description: String) {
        self.errno = errno
        self.description = description
    }

    static func system(_ context: String, _ code: Int32) -> MonitorError {
        MonitorError(errno: code, "\(context): \(String(cString: strerror(code)))")
    }
}

/// A directory that holds a monitor's maps, locked for this process while the object exists. It contains `lock` and
/// `maps/`, where the file `newest` is next to the store's files.
///
/// While `creating` exists, the first map has not been stored. Nothing was announced yet, so creation may start again.
final class MonitorDirectory {
    let path: String
    private let lock: Int32

    /// Creates the directory if necessary (its parent must exist), and locks it. Files that this thread creates from
    /// now on belong to the owner of the directory.
    init(_ path: String) throws(MonitorError) {
        self.path = path
        if nacre_make_directory(path) == 0 {
            try Self.sync(path + "/..")
        } else if errno != EEXIST {
            throw .system("cannot create the monitor's directory \(path)", errno)
        }
        nacre_make_files_for_owner(path)
        let descriptor = open(path + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .system("cannot use the monitor's directory \(path)", errno) }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            var text = [UInt8](repeating: 0, count: 32)
            let count = max(0, read(descriptor, &text, text.count))
            close(descriptor)
            let holder = String(decoding: text.prefix(count), as: UTF8.self).filter(\.isNumber)
            throw MonitorError(
                errno: EBUSY,
                "the monitor's directory \(path) is in use by "
                    + (holder.isEmpty ? "another process" : "process \(holder)")
                    + ": stop it, or choose another directory")
        }
        let text = Array("\(getpid())\n".utf8)
        _ = ftruncate(descriptor, 0)
        _ = pwrite(descriptor, text, text.count, 0)
        lock = descriptor
    }

    deinit { close(lock) }

    private var storePath: String { path + "/maps" }
    private var newestPath: String { storePath + "/newest" }
    private var markerPath: String { path + "/creating" }

    /// The contents of a monitor's directory.
    struct Contents {
        /// The log of maps, and the store that it is in.
        var log: MapLog
        var store: RocksDBStore
        /// The file that must record each new epoch before the epoch is announced to anyone.
        var newest: NewestEpochFile
        /// The records that belong to the newest map.
        var records: MonitorRecords
    }

    /// Opens the existing log, or creates one that begins with `firstMap`. If epochs up to `lost` are permanently lost,
    /// the log continues after them, and this monitor votes alone.
    func openLog(
        name: String, lost: Epoch?, joins: Bool = false, firstMap: () -> OSDMap
    ) throws(MonitorError) -> Contents {
        do {
            let isCreated = try isCreated()
            guard isCreated || lost == nil else {
                throw MonitorError(
                    errno: ENOENT, "the directory \(path) has no maps to continue from: restore a copy, however old")
            }
            let (log, store) =
                try isCreated
                ? openExistingLog(name: name, lost: lost) : createLog(name: name, joins: joins, firstMap())
            // The store has the keys of all entities, or will have them. Directories that earlier releases created are
            // readable by everyone.
            chmod(storePath, 0o700)
            if let lost { try log.skipLostEpochs(behind: lost) }
            let newest = try NewestEpochFile(newestPath, log.last)
            try Self.sync(storePath)
            return Contents(log: log, store: store, newest: newest, records: try log.records())
        } catch let error as MonitorError {
            throw error
        } catch {
            throw MonitorError(errno: EIO, "the monitor's directory \(path): \(error)")
        }
    }

    private func openExistingLog(name: String, lost: Epoch?) throws -> (MapLog, RocksDBStore) {
        try checkLogIsComplete(lost: lost ?? .none)
        let store = try RocksDBStore(directory: storePath, create: false)
        guard let log = try MapLog.open(store) else {
            throw MonitorError(errno: EIO, "the monitor's directory \(path) holds no map: it is damaged")
        }
        guard log.name == name else {
            throw MonitorError(
                errno: EINVAL, "the directory \(path) belongs to monitor '\(log.name)', not to '\(name)'")
        }
        return (log, store)
    }

    /// Throws when the log ends before an epoch that others may know and that was not declared as lost. Must be called
    /// before the store is opened, because opening it would remove unreadable records and everything after them.
    private func checkLogIsComplete(lost: Epoch) throws {
        // Monitors of earlier versions have no such file, so it is created.
        guard let newest = NewestEpochFile.readEpoch(newestPath) else { return }
        let last = try MapLog.newestEpoch { try RocksDBStore.value($0, inClosed: storePath) }
        guard last < newest, lost < newest else { return }
        throw MonitorError(
            errno: EIO,
            "the log of maps in \(storePath) is damaged: epochs \(last.next) to \(newest) cannot be read, and "
                + "others know them. Nothing was changed; if other monitors have a quorum, run `nacre mon rm` for "
                + "this one, move \(path) away, and start again (`nacre mon` with --join, then `nacre mon add`). Otherwise restore a copy of "
                + "\(path) that has them. If there is none, see --accept-lost-epochs \(newest)"
        )
    }

    /// Creates the log of a rebuilt monitor. Until it is complete, the directory counts as empty.
    func createLog(_ rebuild: MonitorRebuild) throws(MonitorError) {
        guard try !isCreated() else { throw MonitorError(errno: EEXIST, "the directory \(path) has a monitor") }
        do {
            _ = try createLog(name: rebuild.inputs.monitor.name, joins: false, rebuild.inputs.history.first) {
                chmod(storePath, 0o700)
                try $0.append(rebuild)
            }
        } catch {
            throw error as? MonitorError ?? MonitorError(errno: EIO, "the monitor's directory \(path): \(error)")
        }
    }

    private func createLog(
        name: String, joins: Bool, _ firstMap: OSDMap, fill: (MapLog) throws -> Void = { _ in }
    ) throws -> (MapLog, RocksDBStore) {
        let marker = open(markerPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard marker >= 0 else { throw MonitorError.system("cannot create a monitor in \(path)", errno) }
        close(marker)
        try Self.sync(path)
        try RocksDBStore.destroy(directory: storePath)
        let store = try RocksDBStore(directory: storePath, create: true)
        let log = try MapLog.create(in: store, name: name, firstMap: firstMap, joins: joins)
        try fill(log)
        try Self.sync(path)
        unlink(markerPath)
        try Self.sync(path)
        return (log, store)
    }

    /// True when the directory contains a monitor. Throws when it contains something else.
    private func isCreated() throws(MonitorError) -> Bool {
        guard let directory = opendir(path) else { throw .system("cannot list the monitor's directory \(path)", errno) }
        defer { closedir(directory) }
        var found: Set<String> = []
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            found.insert(name)
        }
        found.subtract([".", "..", "lock", "lost+found"])
        if let foreign = found.subtracting(["maps", "creating"]).min() {
            throw MonitorError(
                errno: ENOTEMPTY,
                """
                the directory \(path) holds '\(Text.short(foreign))' and does not belong to a monitor: choose an empty \
                directory
                """)
        }
        return found == ["maps"]
    }

    private static func sync(_ path: String) throws(MonitorError) {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .system("cannot open the directory \(path)", errno) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw .system("cannot flush the directory \(path)", errno) }
    }
}
