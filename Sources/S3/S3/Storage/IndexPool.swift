import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// The pool of index shards, buckets, users and uploads. Its methods turn RADOS errors into S3 errors, in which `what`
/// names the failed operation.
package struct IndexPool: Sendable {
    let pool: any ObjectPool

    package var registry: S3Registry { S3Registry(index: pool) }

    /// Throws unless all daemons can read what a feature stores.
    package func require(_ feature: ClusterFeature, for subject: String? = nil) async throws(S3Error) {
        guard let refusal = await pool.level.refusal(of: feature, subject: subject) else { return }
        throw S3Error(.notImplemented, refusal)
    }

    /// The names of the objects in the index pool with this prefix.
    func listObjects(_ prefix: String) async throws(S3Error) -> [ObjectName] {
        var (names, next): ([ObjectName], ListingPosition?) = ([], ListingPosition(0))
        while let position = next {
            do throws(RADOSError) {
                let part = try await pool.list(from: position, prefix: Bytes(prefix))
                names += part.names
                next = part.next
            } catch {
                throw S3Error(error, "listing the index")
            }
        }
        return names
    }

    /// Runs operations on an object in the index pool. Returns nil if they fail with one of `errnos`.
    func perform(
        _ steps: [ObjectOperation], on object: ObjectName, unless errnos: Set<Int32> = [], _ what: String
    ) async throws(S3Error) -> [Bytes]? {
        do throws(RADOSError) { return try await pool.perform(steps, on: object) } catch {
            if error.isAnswer, errnos.contains(error.errno) { return nil }
            throw S3Error(error, what)
        }
    }

    /// One omap value of an object; nil if either is missing.
    func value(_ key: Bytes, of object: ObjectName, _ what: String) async throws(S3Error) -> Bytes? {
        guard let output = try await perform([.getOmap(keys: [key])], on: object, unless: [Errno.noEntry], what) else {
            return nil
        }
        return try decode(what) { () throws(WireError) in try Omap.decodeRows(in: output[0]).first?.value }
    }

    /// All omap entries of an object whose keys begin with `prefix`; empty if the object does not exist.
    func rows(
        of object: ObjectName, after: Bytes = .empty, prefix: Bytes, _ what: String
    ) async throws(S3Error) -> [KeyValue] {
        var (rows, after): ([KeyValue], Bytes) = ([], after)
        while true {
            let step = ObjectOperation.listOmap(after: after, prefix: prefix, limit: UInt32(S3Limits.maxKeysPerRequest))
            guard let output = try await perform([step], on: object, unless: [Errno.noEntry], what) else { return rows }
            let page = try decode(what) { () throws(WireError) in try Omap.decodePage(output[0]) }
            rows += page.rows
            guard page.hasMore, let last = page.rows.last else { return rows }
            after = last.key
        }
    }

    /// The garbage entries of a shard or an upload.
    func garbage(of object: ObjectName) async throws(S3Error) -> [Garbage] {
        let what = "looking for garbage in \(object)"
        return try await rows(of: object, prefix: IndexShardRow.garbage.prefix, what).map { row throws(S3Error) in
            try decode(what) { () throws(WireError) in try Garbage(row) }
        }
    }
}

/// Runs a decoder of stored bytes, and turns its failure into an internal error.
func decode<Value>(_ what: String, _ body: () throws(WireError) -> Value) throws(S3Error) -> Value {
    do { return try body() } catch { throw S3Error(error, what) }
}
