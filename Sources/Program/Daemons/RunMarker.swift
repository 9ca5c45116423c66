import CommandSupport
import Commands
import Glibc
import Reports
import Wire

/// A file in the crash directory that a daemon locks while it runs, and removes when it ends. So a marker that nobody
/// has locked shows that its daemon was killed.
struct RunMarker: Sendable {
    private static let ending = ".running"
    /// The markers of a cluster that no longer exists are kept, up to this number.
    private static let fileLimit = 100

    private let path: String
    private let descriptor: CInt

    /// The marker of this process. Containers that share the directory may have the same process id.
    init?(in directory: CrashDirectory) {
        let name = "\(directory.path)/\(time(nil)).\(UInt32.random(in: 0...UInt32.max))"
        guard let locked = RunMarker(locking: name, flags: O_CREAT), rename(name, name + Self.ending) == 0 else {
            return nil
        }
        (path, descriptor) = (name + Self.ending, locked.descriptor)
    }

    private init?(locking path: String, flags: CInt = 0) {
        (self.path, descriptor) = (path, open(path, O_RDWR | O_CLOEXEC | flags, 0o640))
        guard descriptor >= 0 else { return nil }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            close(descriptor)
            return nil
        }
    }

    /// Locks the markers of killed daemons, oldest first. The caller must release or remove each.
    static func abandoned(in directory: CrashDirectory) -> [(marker: RunMarker, text: String)] {
        let names = ((try? LocalFile.entries(of: directory.path)) ?? []).filter { $0.hasSuffix(ending) }.sorted()
        let markers = names.compactMap { RunMarker(locking: "\(directory.path)/\($0)") }
        for marker in markers.dropLast(fileLimit) { marker.remove() }
        return markers.suffix(fileLimit).map {
            ($0, (try? LocalFile.text($0.path, atMost: CrashReport.byteLimit, what: "a daemon's marker")) ?? "")
        }
    }

    func describe(header: String) {
        let text = UncleanEnd.text(header: header, process: getpid())
        if pwrite(descriptor, text, text.utf8.count, 0) > 0 { ftruncate(descriptor, text.utf8.count) }
    }

    func release() { close(descriptor) }

    func remove() {
        unlink(path)
        release()
    }
}
