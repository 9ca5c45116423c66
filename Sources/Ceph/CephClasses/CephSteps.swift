import CephWire
import ObjectClass
import Protocol
import Storage
import Wire

/// Steps that only the requests of Ceph's clients need. They are methods of a class that these clients cannot call
/// directly.
package enum CephSteps {
    static let className = "front"

    static func makeCallStep(
        _ method: String, changes: Bool = false, _ input: (inout ByteWriter) -> Void = { _ in }
    ) -> ObjectOperation {
        .call(ClassCall(className, method, input: .encoding { input(&$0) }, changes: changes))
    }

    static func register(in classes: inout ObjectClasses) {
        registerGuards(in: &classes)
        registerComparisons(in: &classes)
        registerSizes(in: &classes)
        registerBlockGuards(in: &classes)
    }

    private static func decodeNumber(_ input: Bytes) throws(ClassFailure) -> UInt64 {
        try decodeInput(input) { r throws(WireError) in try r.readU64() }
    }

    // MARK: Guards

    /// A step that fails with this errno, after the earlier steps have run. With `changes`, the failure is logged like
    /// a write.
    package static func fail(_ errno: Int32, changes: Bool) -> ObjectOperation {
        makeCallStep("fail", changes: changes) { $0.writeI32(errno) }
    }

    /// ENOTCONN unless the caller watches the object under this cookie.
    package static func assertWatched(_ cookie: UInt64) -> ObjectOperation {
        makeCallStep("watched") { $0.writeU64(cookie) }
    }

    /// ERANGE if the object's version counter is higher than this one, EOVERFLOW if it is lower or the object is
    /// missing.
    package static func assertVersionCounter(_ counter: UInt64) -> ObjectOperation {
        makeCallStep("counted") { $0.writeU64(counter) }
    }

    /// ERESTART if a write to the object had a newer snapshot sequence than this one.
    package static func assertNoNewerSnapSequence(_ sequence: SnapID) -> ObjectOperation {
        makeCallStep("newest") { $0.writeU64(sequence.rawValue) }
    }

    private static func registerGuards(in classes: inout ObjectClasses) {
        classes.register(className, "fail", changes: false) { _, input throws(ClassFailure) in
            let errno = try decodeInput(input) { r throws(WireError) in try r.readI32() }
            // Other values would cause a retry, or look like a comparison mismatch.
            let isPlain = (1..<OperationLimits.mismatch).contains(errno) && errno != Errno.awaitsSpace
            throw .errno(isPlain && errno != Errno.tryAgain ? errno : Errno.inputOutput)
        }
        classes.register(className, "watched", changes: false) { context, input throws(ClassFailure) in
            let cookie = try decodeNumber(input)
            guard try context.watchers().contains(where: { $0.client == context.client && $0.cookie == cookie }) else {
                throw .errno(Errno.notConnected)
            }
            return .empty
        }
        classes.register(className, "counted", changes: false) { context, input throws(ClassFailure) in
            let (expected, counter) = (try decodeNumber(input), try context.status()?.version.counter ?? 0)
            guard expected != 0 else { throw .errno(Errno.invalid) }
            guard counter == expected else { throw .errno(counter > expected ? Errno.range : Errno.overflow) }
            return .empty
        }
        classes.register(className, "newest", changes: false) { context, input throws(ClassFailure) in
            guard try SnapID(decodeNumber(input)) >= context.snapshotSequence() ?? .none else {
                throw .errno(Errno.oldSnapshots)
            }
            return .empty
        }
    }

    // MARK: Comparisons

    /// Compares `number` with the decimal number at the start of the attribute. Fails with ECANCELED if the comparison
    /// is false, and with EINVAL if the attribute does not start with a number. A missing or empty attribute counts as
    /// 0.
    package static func compare(_ number: UInt64, _ comparison: Comparison, attribute name: Name) -> ObjectOperation {
        makeCallStep("compare_number") { w in
            w.writeU64(number)
            w.writeU8(comparison.rawValue)
            w.writeName(name)
        }
    }

    /// ECANCELED unless the omap's values satisfy a client's assertions. A missing key counts as empty.
    package static func compareOmap(_ assertions: Bytes) -> ObjectOperation {
        makeCallStep("compare_omap") { $0.writeRaw(assertions) }
    }

    private static func registerComparisons(in classes: inout ObjectClasses) {
        classes.register(className, "compare_number", changes: false) { context, input throws(ClassFailure) in
            let (number, raw, name) = try decodeInput(input) { r throws(WireError) in
                (try r.readU64(), try r.readU8(), try r.readName(atMost: StorageLimits.attributeName))
            }
            let value = try context.attribute(name)?.array ?? []
            let digits = value.prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
            guard let comparison = Comparison(rawValue: raw),
                let stored = value.isEmpty ? 0 : UInt64(String(decoding: digits, as: UTF8.self))
            else { throw .errno(Errno.invalid) }
            guard comparison.holds(number, stored) else { throw .errno(Errno.canceled) }
            return .empty
        }
        classes.register(className, "compare_omap", changes: false) { context, input throws(ClassFailure) in
            try context.perform(.assertExists)
            let assertions = try decodeInput(input) { r throws(WireError) in
                try r.readArray(atMost: CephLimits.maxListEntries) { r throws(WireError) in
                    (
                        try r.readBytes(atMost: StorageLimits.omapKey),
                        try r.readBytes(atMost: StorageLimits.omapValue), try r.readI32()
                    )
                }
            }
            for (key, operand, raw) in assertions {
                guard let comparison = UInt8(exactly: raw).flatMap(Comparison.init),
                    [.equal, .less, .greater].contains(comparison)
                else { throw .errno(Errno.invalid) }
                guard comparison.holds(try context.omapValue(key) ?? .empty, operand) else {
                    throw .errno(Errno.canceled)
                }
            }
            return .empty
        }
    }

    // MARK: Sizes and contents

    /// Fails with EFBIG if the object is longer than `offset`. A read that ends at `offset` would miss the remaining
    /// bytes.
    package static func assertSize(atMost offset: UInt64) -> ObjectOperation {
        makeCallStep("ends") { $0.writeU64(offset) }
    }

    /// Extends the object to `offset` if it is shorter.
    package static func extend(to offset: UInt64) -> ObjectOperation {
        makeCallStep("extend", changes: true) { $0.writeU64(offset) }
    }

    /// Truncates the object at the start of `range`, if the range reaches the object's end.
    package static func truncateIfTail(_ range: Range<UInt64>) -> ObjectOperation {
        makeCallStep("cut_tail", changes: true) { w in
            w.writeU64(range.lowerBound)
            w.writeU64(range.upperBound)
        }
    }

    /// Removes the attributes that clients can see.
    package static let clearAttributes = makeCallStep("clear_attributes", changes: true)

    private static func registerSizes(in classes: inout ObjectClasses) {
        classes.register(className, "ends", changes: false) { context, input throws(ClassFailure) in
            guard try context.status()?.size ?? 0 <= decodeNumber(input) else { throw .errno(Errno.tooLarge) }
            return .empty
        }
        classes.register(className, "extend", changes: true) { context, input throws(ClassFailure) in
            let end = try decodeNumber(input)
            guard end <= StorageLimits.objectSize else { throw .errno(Errno.tooLarge) }
            if try context.status()?.size ?? 0 < end { try context.perform(.truncate(size: end)) }
            return .empty
        }
        classes.register(className, "cut_tail", changes: true) { context, input throws(ClassFailure) in
            let (start, end) = try decodeInput(input) { r throws(WireError) in (try r.readU64(), try r.readU64()) }
            if let size = try context.status()?.size, start < size, size <= end {
                try context.perform(.truncate(size: start))
            }
            return .empty
        }
        classes.register(className, "clear_attributes", changes: true) { context, _ throws(ClassFailure) in
            let attributes = try decodeStored(try context.perform(.getAttributes)) { r throws(WireError) in
                try r.readArray(atMost: OperationLimits.attributes) { r throws(WireError) in try Attribute(from: &r) }
            }
            for attribute in attributes { try context.perform(.removeAttribute(name: attribute.name)) }
            return .empty
        }
    }

    // MARK: Clones by blocks

    /// Fails with ENOENT if no block in the range has been copied up, as if the object did not exist. Fails with
    /// EOPNOTSUPP if only some have been, because Ceph's clients would read the other blocks as zeros.
    package static func assertBlocksCopiedUp(offset: UInt64, length: UInt32) -> ObjectOperation {
        makeCallStep("own") { w in
            w.writeU64(offset)
            w.writeU32(length)
        }
    }

    /// EOPNOTSUPP if any version of the object is only partly copied up. Ceph's clients would assume that the list of
    /// versions is complete, and omit the parent's data from diffs and copies.
    package static let assertWhole = makeCallStep("whole")

    private static func registerBlockGuards(in classes: inout ObjectClasses) {
        classes.register(className, "own", changes: false) { context, input throws(ClassFailure) in
            let range = try decodeInput(input) { r throws(WireError) in
                let offset = try r.readU64(), length = UInt64(try r.readU32())
                try StorageLimits.check(offset: offset, length: length)
                return offset..<offset + length
            }
            guard let value = try context.attribute(OwnBlocks.attribute) else { return .empty }
            guard let runs = try? OwnBlocks(attribute: value).segments(in: range) else {
                throw .errno(Errno.inputOutput)
            }
            guard runs.contains(where: \.isOwn) else {
                // After a flatten, writes no longer mark blocks, even if snapshots still use block-level copy-up.
                let data = try context.extents(offset: range.lowerBound, length: UInt64(range.count))
                throw .errno(data.isEmpty ? Errno.noEntry : Errno.notSupported)
            }
            guard runs.count == 1 else { throw .errno(Errno.notSupported) }
            return .empty
        }
        classes.register(className, "whole", changes: false) { context, _ throws(ClassFailure) in
            guard !context.anyVersionHas(attribute: OwnBlocks.attribute) else { throw .errno(Errno.notSupported) }
            return .empty
        }
    }
}
