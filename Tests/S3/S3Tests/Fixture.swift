import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import S3
import S3Format
import Synchronization
import Testing
import Wire

/// A service over pools in memory, and a user who signs requests.
struct Fixture {
    let index: MemoryPool
    let data: MemoryPool
    let clock: Clock
    let store: S3Store
    private let shardSizes: IndexShardSizes
    let service: S3Service
    let shared: Shared
    /// The default is a trusted proxy.
    var peer = "10.0.0.1"
    var key = S3Users.User.Key(access: "AKIDEXAMPLE12345678", secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY")

    /// What the gateways of a cluster have in common.
    final class Shared: Sendable {
        let settings = Mutex<[String: String]>([:])
        let stores = Mutex<[@Sendable () -> S3Store?]>([])
        let accessLog = Mutex<[String]>([])
    }

    static let masterKey = "1 " + String(repeating: "A", count: 43) + "="

    final class Clock: Sendable {
        private let time = Mutex(S3Timestamp(milliseconds: 1_801_396_800_000))
        var now: S3Timestamp {
            get { time.withLock { $0 } }
            set { time.withLock { $0 = newValue } }
        }
        func advance(seconds: UInt64) { time.withLock { $0.milliseconds += seconds * 1000 } }
        /// By how many seconds the clocks of the OSDs are ahead.
        let skew = Mutex<Int64>(0)
        var wallNanoseconds: UInt64 { UInt64(Int64(now.milliseconds) + skew.withLock { $0 } * 1000) * 1_000_000 }
    }

    private init(
        _ index: MemoryPool, _ data: MemoryPool, _ clock: Clock, _ shardSizes: IndexShardSizes, run: UInt64,
        shared: Shared = Shared(), memory: MemoryBudget = MemoryBudget(), freeSpace: UInt64? = nil
    ) {
        (self.index, self.data, self.clock, self.shardSizes) = (index, data, clock, shardSizes)
        var services = ClusterServices()
        services.freeSpace = { freeSpace }
        services.settings = { DaemonSettings(shared.settings.withLock { $0 }) }
        services.announce = { name in for store in shared.stores.withLock({ $0 }) { store()?.catalog.invalidate(name) }
        }
        self.shared = shared
        store = S3Store(
            index: index, data: data, instance: run, now: { clock.now }, shardSizes: shardSizes, memory: memory,
            services: services)
        store.masterKeys.load(try? MasterKeys(Self.masterKey))
        shared.stores.withLock { [store] in $0.append { [weak store] in store } }
        var options = S3Service.Options()
        options.proxies = IPNetwork("10.0.0.1").map { [$0] } ?? []
        options.accessLog = { line in shared.accessLog.withLock { $0.append(line) } }
        service = S3Service(store, options)
    }

    /// Another gateway of the same cluster.
    func another(run: UInt64 = 8, memory: MemoryBudget = MemoryBudget(), freeSpace: UInt64? = nil) -> Fixture {
        Fixture(index, data, clock, shardSizes, run: run, shared: shared, memory: memory, freeSpace: freeSpace)
    }

    init(shardSizes: IndexShardSizes = IndexShardSizes(), level: FormatLevel = .newest) async throws {
        let clock = Clock()
        func pool(_ name: Name) -> MemoryPool { MemoryPool(name: name, level: level) { clock.wallNanoseconds } }
        self.init(pool("s3.index"), pool("s3.data"), clock, shardSizes, run: 7)
        _ = try await S3Users(index: index).create("alice", displayName: "Alice", key: key, at: clock.now)
    }

    /// A signed request with a body of `length` bytes.
    func signed(_ method: String, _ target: String, _ fields: [String: String], length: Int) -> S3Request {
        var request = S3Request(method: method, target: target, fields: HeaderFields())
        request.fields.add("host", "s3.example.com")
        request.peer = peer
        if fields["content-length"] == nil, fields["transfer-encoding"] == nil {
            request.fields.add("content-length", "\(length)")
        }
        for (name, value) in fields { request.fields.add(name, value) }
        RequestSigner.sign(&request, key, at: clock.now, content: fields["x-amz-content-sha256"] ?? "UNSIGNED-PAYLOAD")
        return request
    }

    /// Sends a request as the user. The body arrives in pieces.
    func ask(
        _ method: String, _ target: String, _ body: [UInt8] = [], _ fields: [String: String] = [:], pieces: Int = 1000,
        source: (any ContentSource)? = nil
    ) async -> S3Response {
        await service.handle(
            signed(method, target, fields, length: body.count), source ?? Pieces(body, pieces))
    }

    /// The text of an answer.
    func text(_ method: String, _ target: String, _ body: String = "", _ fields: [String: String] = [:]) async throws
        -> String
    {
        try await ask(method, target, Array(body.utf8), fields).text
    }

    /// The status of an answer.
    func status(_ method: String, _ target: String, _ body: String = "", _ fields: [String: String] = [:]) async -> Int
    {
        await ask(method, target, Array(body.utf8), fields).status
    }

    /// Sends a request that must succeed.
    @discardableResult
    func must(
        _ method: String, _ target: String, _ body: String = "", _ fields: [String: String] = [:],
        sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> S3Response {
        let response = await ask(method, target, Array(body.utf8), fields)
        let reason = response.status < 300 ? "" : try await response.text
        try #require(response.status < 300, "\(method) \(target): \(reason)", sourceLocation: sourceLocation)
        return response
    }

    /// Sends a request without a signature.
    func unsigned(
        _ method: String, _ target: String, _ body: String = "", _ fields: [String: String] = [:], pieces: Int = 1000
    ) async -> S3Response {
        var request = S3Request(method: method, target: target, fields: HeaderFields())
        request.peer = peer
        request.fields.add("host", "s3.example.com")
        request.fields.add("content-length", "\(body.utf8.count)")
        for (name, value) in fields { request.fields.add(name, value) }
        return await service.handle(request, Pieces(Array(body.utf8), pieces))
    }

    /// The same gateway, with a new key of a user, who is created if that is not alice.
    func with(user: Name = "alice", scope: KeyScope? = nil) async throws -> Fixture {
        var other = self
        other.key = S3Users.newKey()
        other.key.scope = scope
        let users = S3Users(index: index)
        if user == "alice" {
            try await users.addKey(other.key, to: user)
        } else {
            _ = try await users.create(user, displayName: user.text, key: other.key, at: clock.now)
        }
        return other
    }

    func setVersioning(_ status: String, of bucket: String = "mails") async throws {
        try await must(
            "PUT", "/\(bucket)?versioning",
            "<VersioningConfiguration><Status>\(status)</Status></VersioningConfiguration>")
    }

    /// All versions as `KEY ID`, with a star for the latest and a cross for a delete marker.
    func versions(pageSize: Int = 1000, _ query: String = "") async throws -> [String] {
        var (all, markers) = ([String](), "")
        while true {
            let text = try await must("GET", "/mails?versions&max-keys=\(pageSize)\(markers)\(query)").text
            let page = try XMLElement(document: Bytes(text))
            for item in page.children where item["VersionId"] != nil {
                let marks =
                    (item.name == "DeleteMarker" ? "x" : "") + (item.trimmedText("IsLatest") == "true" ? "*" : "")
                all.append("\(item.trimmedText("Key") ?? "") \(item.trimmedText("VersionId") ?? "")\(marks)")
            }
            all += page.all("CommonPrefixes").compactMap { $0.trimmedText("Prefix") }
            guard let key = page.trimmedText("NextKeyMarker"), let id = page.trimmedText("NextVersionIdMarker") else {
                return all
            }
            markers = "&key-marker=\(key)&version-id-marker=\(id)"
        }
    }

    /// Splits every shard of `mails` that is too large.
    func splitShards() async throws {
        let names = index.objects.names.filter { $0.hasPrefix("leaf.") }
        for shardID in [IndexShardID.first]
            + names.compactMap({ UInt64($0.dropFirst(5), radix: 16) }).map({ IndexShardID($0) })
        {
            try await store.splitNow(shardID, of: "mails")
        }
    }

    /// Begins an upload, and returns the target of its requests.
    func beginUpload(_ path: String, _ fields: [String: String] = [:]) async throws -> String {
        let response = try await text("POST", "\(path)?uploads", "", fields)
        return "\(path)?uploadId=\(try #require(response.firstMatch(of: #/<UploadId>([^<]*)</#)).1)"
    }

    /// Completes an upload with the part 1. `more` are further elements of that part.
    func complete(_ upload: String, _ tag: String?, _ fields: [String: String] = [:], more: String = "") async
        -> S3Response
    {
        let part = "<Part><PartNumber>1</PartNumber><ETag>\(tag ?? "")</ETag>\(more)</Part>"
        return await ask(
            "POST", upload, Array("<CompleteMultipartUpload>\(part)</CompleteMultipartUpload>".utf8), fields)
    }
}

/// A body that arrives in pieces of a fixed size.
final class Pieces: ContentSource, @unchecked Sendable {
    private var rest: ArraySlice<UInt8>
    private let size: Int

    init(_ bytes: [UInt8], _ size: Int) { (rest, self.size) = (bytes[...], size) }

    func next() async throws(S3Error) -> Bytes? {
        guard !rest.isEmpty else { return nil }
        defer { rest = rest.dropFirst(size) }
        return Bytes(Array(rest.prefix(size)))
    }
}

/// A body that sends nothing until it is ended.
final class StalledBody: ContentSource {
    private let asked: AsyncStream<Void>.Continuation
    private let (gate, opening) = AsyncStream.makeStream(of: Void.self)

    /// `asked` is signalled when a task waits for the body.
    init(_ asked: AsyncStream<Void>.Continuation) { self.asked = asked }

    func next() async throws(S3Error) -> Bytes? {
        asked.yield()
        for await _ in gate {}
        return nil
    }

    func end() { opening.finish() }
}

extension S3Response {
    /// The whole response body.
    var bytes: [UInt8] {
        get async throws {
            switch content {
            case .bytes(let bytes): return bytes.array
            case .head: return []
            case .stream(let count, let source):
                var all: [UInt8] = []
                while all.count < Int(count) { all += try #require(try await source.next()).array }
                return all
            }
        }
    }

    var text: String { get async throws { String(decoding: try await bytes, as: UTF8.self) } }

    subscript(name: String) -> String? {
        fields.first { $0.name.lowercased() == name.lowercased() }?.value
    }
}
