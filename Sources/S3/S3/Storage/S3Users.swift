import Protocol
import RADOS
import S3Format
import SecureTransport
import Storage
import Wire

/// Administers the users of the S3 gateways.
public struct S3Users: Sendable {
    /// A user and its access keys.
    public struct User: Hashable, Sendable {
        public struct Key: Hashable, Sendable {
            public var access: String
            public var secret: String
            /// Nil for a key with all rights of its user.
            public var scope: KeyScope?

            public init(access: String, secret: String, scope: KeyScope? = nil) {
                (self.access, self.secret, self.scope) = (access, secret, scope)
            }
        }
        public var name: Name
        public var displayName: String
        public var keys: [Key]
        public var buckets: [Name] = []
        public var quota = StorageQuota()
    }

    private let index: any ObjectPool

    public init(index: any ObjectPool) { self.index = index }

    private func perform(
        _ steps: [ObjectOperation], on object: ObjectName, _ user: Name
    ) async throws(RADOSError) -> [Bytes] {
        do { return try await index.perform(steps, on: object) } catch {
            throw RADOSError(errno: error.errno, "S3 user '\(user)': \(error.description)", isAnswer: error.isAnswer)
        }
    }

    private static func missing(_ user: Name) -> RADOSError {
        RADOSError(errno: Errno.noEntry, "S3 user '\(user)' does not exist: `nacre s3 user ls` shows those that do")
    }

    private func withDecodingErrors<Value>(_ user: Name, _ body: () throws(WireError) -> Value) throws(RADOSError)
        -> Value
    {
        do { return try body() } catch {
            throw RADOSError(errno: Errno.inputOutput, "S3 user '\(user)' cannot be read: \(error)")
        }
    }

    /// A random key: 20 letters and digits for the access key, and 40 for the secret.
    public static func newKey() -> User.Key {
        func randomText(_ count: Int, from alphabet: String) -> String {
            let alphabet = Array(alphabet.utf8)
            var text: [UInt8] = []
            while text.count < count {
                // Skip bytes that would bias the choice of characters.
                for byte in Bytes.unguessable(count).array where Int(byte) < 256 / alphabet.count * alphabet.count {
                    text.append(alphabet[Int(byte) % alphabet.count])
                }
            }
            return String(decoding: text.prefix(count), as: UTF8.self)
        }
        let capitals = "ABCDEFGHIJKLMNOPQRSTUVWXYZ", digits = "0123456789"
        return User.Key(
            access: randomText(20, from: capitals + digits),
            secret: randomText(40, from: capitals + capitals.lowercased() + digits)
        )
    }

    /// Rejects user names that are too long or cannot be printed on one line.
    private static func check(_ user: Name) throws(RADOSError) {
        guard (1...S3FormatLimits.text).contains(user.utf8.count),
            !user.text.unicodeScalars.contains(where: { $0.value < 0x20 || $0.value == 0x7f })
        else {
            throw RADOSError(
                errno: Errno.invalid, "the name of an S3 user has 1 to \(S3FormatLimits.text) bytes, in one line")
        }
    }

    private static func check(_ key: User.Key) throws(RADOSError) {
        func isValid(_ text: String, _ count: ClosedRange<Int>) -> Bool {
            count.contains(text.utf8.count) && text.utf8.allSatisfy { (0x21...0x7e).contains($0) && $0 != 0x2c }
        }
        guard isValid(key.access, 3...128), isValid(key.secret, 8...128) else {
            throw RADOSError(
                errno: Errno.invalid,
                "an access key has 3 to 128 characters and a secret key 8 to 128, without spaces and commas")
        }
    }

    private func check(_ scope: KeyScope) async throws(RADOSError) {
        guard scope.bucket.map(S3Bucket.isValidContainerName) ?? true, scope.prefix.utf8.count <= S3FormatLimits.name
        else {
            throw RADOSError(
                errno: Errno.invalid,
                "a bucket's name has 1 to \(S3FormatLimits.bucketName) bytes and no slash; a prefix has at most \(S3FormatLimits.name) bytes and goes into --prefix"
            )
        }
        if let refusal = await index.level.refusal(of: .restrictedS3Keys) {
            throw RADOSError(errno: Errno.notSupported, refusal)
        }
    }

    /// Creates a user with a key. Throws EEXIST if the name or the access key is in use.
    public func create(
        _ name: Name, displayName: String, key: User.Key, at now: S3Timestamp
    ) async throws(RADOSError) -> User {
        try Self.check(name)
        try Self.check(key)
        guard displayName.utf8.count <= S3FormatLimits.text else {
            throw RADOSError(errno: Errno.invalid, "the display name has more than \(S3FormatLimits.text) bytes")
        }
        let record = UserRecord(displayName: displayName, created: now.milliseconds, keys: [key.access])
        // Add the key first: a key without a user is useless, but a user's key must work.
        try await add(key, to: name)
        do throws(RADOSError) {
            _ = try await perform(
                [.create(exclusive: true), .setAttribute(name: UserRecord.attribute, value: record.encoded)],
                on: UserRecord.object(name), name)
        } catch {
            if error.isAnswer { try await removeKey(key.access, of: name) }
            guard error.errno == Errno.exists else { throw error }
            throw RADOSError(
                errno: Errno.exists,
                "S3 user '\(name)' already exists: `nacre s3 user info` shows the keys, `nacre s3 key create` makes another"
            )
        }
        return User(name: name, displayName: displayName, keys: [key])
    }

    private func add(_ key: User.Key, to user: Name) async throws(RADOSError) {
        let row = KeyValue(Bytes(key.access), KeyRecord(secret: key.secret, user: user, scope: key.scope).encoded)
        do throws(RADOSError) {
            _ = try await perform(
                [.create(exclusive: false), .compareOmap(key: row.key, expected: nil), .setOmap(entries: [row])],
                on: KeyRecord.object(key.access), user)
        } catch {
            guard error.isAnswer, error.errno == Errno.canceled else { throw error }
            throw RADOSError(errno: Errno.exists, "the access key \(key.access) is in use: choose another")
        }
    }

    private func removeKey(_ accessKey: String, of user: Name) async throws(RADOSError) {
        do throws(RADOSError) {
            _ = try await perform(
                [.tryWhenFull, .assertExists, .removeOmap(keys: [Bytes(accessKey)])], on: KeyRecord.object(accessKey),
                user)
        } catch {
            guard error.isAnswer, error.errno == Errno.noEntry else { throw error }
        }
    }

    /// The current record, and its encoding.
    private func readRecord(of user: Name) async throws(RADOSError) -> (record: UserRecord, bytes: Bytes) {
        try Self.check(user)
        let outputs: [Bytes]
        do throws(RADOSError) {
            outputs = try await perform(
                [.getAttribute(name: UserRecord.attribute)], on: UserRecord.object(user), user)
        } catch {
            throw error.isAnswer && error.errno == Errno.noEntry ? Self.missing(user) : error
        }
        return (
            try withDecodingErrors(user) { () throws(WireError) in try UserRecord(decoding: outputs[0]) }, outputs[0]
        )
    }

    /// A user with its keys, buckets and quota. Throws ENOENT.
    public func user(_ name: Name) async throws(RADOSError) -> User {
        let record = try await readRecord(of: name).record
        var user = User(name: name, displayName: record.displayName, keys: [])
        for access in record.keys {
            let step = ObjectOperation.getOmap(keys: [Bytes(access)])
            let output = try await perform([step], on: KeyRecord.object(access), name)
            let key = try withDecodingErrors(name) { () throws(WireError) in
                var reader = ByteReader(output[0])
                return try reader.readArray(atMost: 1) { r throws(WireError) in
                    try KeyRecord(decoding: try KeyValue(from: &r).value)
                }.first
            }
            if let key, key.user == name {
                user.keys.append(User.Key(access: access, secret: key.secret, scope: key.scope))
            }
        }
        user.buckets = try await buckets(of: name)
        user.quota = record.quota
        return user
    }

    /// The bucket names in the user's omap.
    private func buckets(of user: Name) async throws(RADOSError) -> [Name] {
        var (names, after): ([Name], Bytes) = ([], .empty)
        while true {
            let step = ObjectOperation.listOmap(after: after, prefix: Bytes("b"), limit: 1000)
            let output = try await perform([step], on: UserRecord.object(user), user)
            let page = try withDecodingErrors(user) { () throws(WireError) in try Omap.decodePage(output[0]) }
            names += page.rows.map { Name(String($0.key[1..<$0.key.count])) }
            guard page.hasMore, let last = page.rows.last else { return names }
            after = last.key
        }
    }

    /// The names of all users, sorted.
    public func list() async throws(RADOSError) -> [Name] {
        var names: [Name] = []
        var next: ListingPosition? = ListingPosition(0)
        while let position = next {
            let part = try await index.list(from: position, prefix: UserRecord.prefix)
            names += part.names.compactMap(UserRecord.name)
            next = part.next
        }
        return Set(names).sorted()
    }

    /// Adds an access key to a user.
    public func addKey(_ key: User.Key, to user: Name) async throws(RADOSError) {
        try Self.check(key)
        if let scope = key.scope { try await check(scope) }
        guard try await readRecord(of: user).record.keys.count < UserRecord.keyLimit else {
            throw RADOSError(
                errno: Errno.noSpace, "S3 user '\(user)' has \(UserRecord.keyLimit) keys: remove one first")
        }
        try await add(key, to: user)
        try await updateRecord(user) { $0.keys.append(key.access) }
    }

    /// Removes one of a user's keys. Gateways accept it for a few more seconds.
    public func removeKey(_ accessKey: String, from user: Name) async throws(RADOSError) {
        try await requireKey(accessKey, of: user)
        try await removeKey(accessKey, of: user)
        try await updateRecord(user) { $0.keys.removeAll { $0 == accessKey } }
    }

    package func requireKey(_ accessKey: String, of user: Name) async throws(RADOSError) {
        guard try await !readRecord(of: user).record.keys.contains(accessKey) else { return }
        throw RADOSError(errno: Errno.noEntry, "S3 user '\(user)' has no access key '\(accessKey)'")
    }

    /// Limits what a user may store. Nil leaves a limit as it is, and 0 removes it.
    public func limit(_ user: Name, objects: UInt64?, bytes: UInt64?) async throws(RADOSError) {
        try await updateRecord(user) { record in
            if let objects { record.quota.objects = objects == 0 ? nil : objects }
            if let bytes { record.quota.bytes = bytes == 0 ? nil : bytes }
        }
    }

    private func updateRecord(_ user: Name, _ change: (inout UserRecord) -> Void) async throws(RADOSError) {
        while true {
            var (record, bytes) = try await readRecord(of: user)
            change(&record)
            do throws(RADOSError) {
                _ = try await perform(
                    [
                        .tryWhenFull, .assertExists,
                        .compareAttribute(name: UserRecord.attribute, .equal, value: .bytes(bytes)),
                        .setAttribute(name: UserRecord.attribute, value: record.encoded),
                    ], on: UserRecord.object(user), user)
                return
            } catch {
                // The user was changed concurrently.
                guard error.isAnswer, error.errno == Errno.canceled else { throw error }
            }
        }
    }

    /// Removes a user and its keys. The user must have no buckets.
    public func remove(_ user: Name) async throws(RADOSError) {
        let record = try await readRecord(of: user).record
        try await requireNoBuckets(of: user)
        for key in record.keys { try await removeKey(key, of: user) }
        _ = try await perform([.remove], on: UserRecord.object(user), user)
    }

    package func requireNoBuckets(of user: Name) async throws(RADOSError) {
        let left = try await buckets(of: user)
        guard let first = left.first else { return }
        throw RADOSError(
            errno: Errno.notEmpty, "S3 user '\(user)' has \(left.count) buckets, such as '\(first)': remove them first")
    }
}
