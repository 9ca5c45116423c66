import BackupFormat
import Conditions
import Glibc
import Synchronization
import Wire

/// A value that several tasks share.
final class Shared<Value: Sendable>: Sendable {
    private let mutex: Mutex<Value>

    init(_ value: Value) { mutex = Mutex(value) }

    var value: Value { mutex.withLock { $0 } }
    func change<Output: Sendable>(_ body: (inout Value) -> Output) -> Output { mutex.withLock { body(&$0) } }
}

/// The contents of a target. As in a directory, a power cut can undo a change until its folder is synced.
struct Files: Sendable {
    var contents: [String: Bytes] = [:]
    private var unsynced: [(name: String, before: Bytes?)] = []
    /// True for a server that does not know If-None-Match.
    var ignoresCondition = false
    var locked: Set<String> = []
    /// The errors of names that cannot be read or listed.
    var refused: [String: BackupError] = [:]
    /// No commit can be created while the target has this many objects.
    var capacity = Int.max
    /// How often each name was read.
    var reads: [String: Int] = [:]

    mutating func set(_ name: String, _ bytes: Bytes?) {
        unsynced.append((name, contents[name]))
        contents[name] = bytes
    }

    mutating func sync(_ folder: String) { unsynced.removeAll { Self.folder(of: $0.name) == folder } }

    mutating func cutPower(_ random: inout Seeded) {
        for (name, before) in unsynced.reversed() where random.oneIn(2) { contents[name] = before }
        unsynced = []
    }

    static func folder(of name: String) -> String { name.lastIndex(of: "/").map { String(name[..<$0]) } ?? "." }

    func names(containing part: String) -> [String] { contents.keys.filter { $0.contains(part) }.sorted() }
}

/// Runs one step of a worker, and decides when it happens and whether the worker gets its result.
protocol StepScheduler: Sendable {
    func step<Output: Sendable>(_ effect: @escaping @Sendable () -> Output) async throws -> Output
}

struct ImmediateScheduler: StepScheduler {
    func step<Output: Sendable>(_ effect: @escaping @Sendable () -> Output) -> Output { effect() }
}

struct MemoryStore: BackupStore {
    let files: Shared<Files>
    let scheduler: any StepScheduler

    private func step<Output: Sendable>(_ body: @escaping @Sendable (inout Files) -> Output) async throws -> Output {
        try await scheduler.step { files.change(body) }
    }

    func read(_ name: String, first count: Int) async throws -> Bytes? {
        if let error = files.value.refused[name] { throw error }
        return try await step { files in
            files.reads[name, default: 0] += 1
            return files.contents[name].map { $0[0..<min(count, $0.count)] }
        }
    }

    func write(_ bytes: Bytes, as name: String) async throws { try await step { $0.set(name, bytes) } }

    func createExclusively(_ name: String, with bytes: Bytes) async throws -> Bool {
        guard files.value.contents.count < files.value.capacity else { throw BackupError(errno: EDQUOT, "full") }
        return try await step { files in
            guard files.contents[name] == nil || files.ignoresCondition else { return false }
            files.contents[name] = bytes
            return true
        }
    }

    func list(_ folder: String) async throws -> [String] {
        if let error = files.value.refused[folder] { throw error }
        let start = folder.isEmpty ? "" : folder + "/"
        return try await step { files in
            let inside = files.contents.keys.filter { $0.hasPrefix(start) }
            return Set(inside.map { String(Substring($0.utf8.dropFirst(start.utf8.count).prefix { $0 != 0x2f })) })
                .sorted()
        }
    }

    func remove(_ name: String) async throws -> Bool {
        try await step { files in
            guard !files.locked.contains(name) else { return false }
            if files.contents[name] != nil { files.set(name, nil) }
            return true
        }
    }

    func removeFolder(_ folder: String) {}
    func sync(_ folders: [String]) async throws { try await step { for folder in folders { $0.sync(folder) } } }
}
