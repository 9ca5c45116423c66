import ObjectClass
import Protocol
import S3Format
import Storage
import Wire

/// The object class `s3`, which changes the omap of an index shard; see `IndexShardRequest`. It atomically updates an
/// object's index entry, its headers and inline content, the garbage list, and the shard's totals.
package enum S3Class {
    package static func register(in classes: inout ObjectClasses) {
        classes.register(IndexShardRequest.className, IndexShardRequest.method, changes: true) {
            context, input throws(ClassFailure) in
            let request = try decode { () throws(WireError) in try IndexShardRequest(decoding: input) }
            var draft = try IndexShardDraft(context, request)
            for change in request.changes { try draft.apply(change) }
            return try draft.finish()
        }
        classes.register(IndexShardRequest.className, IndexShardReshape.method, changes: true) {
            context, input throws(ClassFailure) in
            let change = try decode { () throws(WireError) in try IndexShardReshape(decoding: input) }
            var rows = try IndexShardRows(context)
            guard rows.range == change.old else { throw .errno(Errno.canceled) }
            guard change.knowsVersions || rows.sums.versions == 0 else { throw .errno(Errno.notSupported) }
            try context.perform(.setAttribute(name: IndexShardRange.attribute, value: change.new.encoded))
            if let end = change.new.end, change.old.end.map({ end < $0 }) ?? true {
                for row in IndexShardRow.ofNames {
                    try context.perform(.removeOmapRange(from: row.key(end), to: row.end))
                }
            }
            rows.sums.add(change.arriving)
            rows.sums.subtract(change.leaving)
            return try context.perform(.setOmap(entries: [KeyValue(IndexShardRow.sums.prefix, rows.sums.encoded)]))
        }
        classes.register(IndexShardRequest.className, IndexShardRequest.clockMethod, changes: false) { context, _ in
            Bytes("\(context.wallNanoseconds / 1_000_000)")
        }
        classes.register(IndexShardRequest.className, VersionLookup.method, changes: false) {
            context, input throws(ClassFailure) in
            let lookup = try decode { () throws(WireError) in try VersionLookup(decoding: input) }
            var rows = try IndexShardRows(context, reading: [IndexShardRow.entry.key(lookup.name)])
            let parts = try rows.lookupOutput(for: lookup)
            return .encoding { $0.writeArray(parts) { $0.writeBytes($1) } }
        }
        classes.register(IndexShardRequest.className, IndexShardRequest.removeMethod, changes: true) {
            context, input throws(ClassFailure) in
            var rows = try IndexShardRows(context)
            let range = rows.range
            let bucket = try decode { () throws(WireError) in
                var reader = ByteReader(input)
                return try UniqueID(from: &reader)
            }
            guard range.bucket == bucket else { throw .errno(Errno.stale) }
            guard range.start.isEmpty, range.end == nil, range.moving == nil,
                try rows.hasNoRows(of: [.entry, .version, .upload])
            else { throw .errno(Errno.notEmpty) }
            guard try rows.hasNoRows(of: [.garbage]) else { throw .errno(Errno.busy) }
            return try context.perform(.remove)
        }
    }

    static func decode<Value>(_ body: () throws(WireError) -> Value) throws(ClassFailure) -> Value {
        do { return try body() } catch { throw .errno(Errno.invalid) }
    }
}
