import CephClasses
import CephWire
import ObjectClass
import Protocol
import Storage
import Wire

/// A Ceph client's request as a PG executes it: the steps of its operations, and the format of their outputs.
struct CephPlan {
    /// Why a request is refused before it starts: a positive errno, and the index of the operation at fault.
    struct Refusal: Error {
        var errno: Int32
        var operation: Int?
    }

    private(set) var steps: [ObjectOperation] = []
    /// The output format of each operation.
    private(set) var outputs: [CephOutput] = []
    /// The source of a copy-from operation, until it has been read.
    private(set) var source: CephCopySource?
    /// True if an operation copies another object.
    private(set) var hasCopy = false
    /// The client instance, which distinguishes its cookies from those of other clients.
    private let instance: UInt64
    /// True if the object holds data of an image, which may be a clone.
    private let isImageData: Bool
    /// The result of reading the source of a copy.
    private let found: CephLookup.Result?
    private let classes: ObjectClasses

    /// The maximum total bytes that the reads of one request may ask for.
    private static let readBytes = 4 * Int(OperationLimits.readSize)

    /// Plans a request of a client instance.
    init(_ request: CephObjectRequest, instance: UInt64, found: CephLookup.Result?, classes: ObjectClasses)
        throws(Refusal)
    {
        (self.instance, self.found, self.classes) = (instance, found, classes)
        isImageData = ImageRequests.isData(request.name)
        let operations = request.operations
        for index in operations.indices {
            guard let code = CephOperation.Code(rawValue: operations[index].code),
                isSupported(code, at: index, of: request)
            else { throw Refusal(errno: Errno.notSupported, operation: index) }
            add(code, operations[index], before: index + 1 < operations.count ? operations[index + 1] : nil)
        }
        try checkSize(inputs: operations.reduce(0) { $0 + $1.input.count })
    }

    /// False for a known operation that is unsupported in this form, or in combination with the request's other
    /// operations.
    private func isSupported(_ code: CephOperation.Code, at index: Int, of request: CephObjectRequest) -> Bool {
        let all = request.operations
        return switch code {
        case .listObjects: false
        case .rollBack, .notify, .acknowledge: all.count == 1
        // Truncation fields can be ignored for file data: the metadata server truncates a file's objects before clients
        // may use them again.
        case .read, .sparseRead, .write, .truncate, .zero: !all[index].hasTruncation || request.isForFileData
        // Ceph compares against the object as it was before the request, but native steps see the changes of earlier
        // steps.
        case .compareAttribute, .compareOmap, .assertVersion: !all[..<index].contains(where: \.changes)
        case .compareExtent: !all[index].hasTruncation && !all[..<index].contains(where: \.changesData)
        case .call:
            (try? all[index].call).map { CephClasses.call($0.className, $0.method, .empty, osdClasses: classes) != nil }
                ?? true
        case .setOmapHeader: all[index].input.isEmpty
        case .copyFrom, .copyFromWithTruncation:
            (try? all[index].source)?.isPlain != false && !all[..<index].contains(where: \.copies)
        default: true
        }
    }

    private func checkSize(inputs: Int) throws(Refusal) {
        var asked = 0
        // Calls are bounded by the limits on the number of operations and on the output of each.
        let others = steps.filter { step in
            switch step {
            case .read(_, let length), .sparseRead(_, let length): asked += Int(length)
            case .call: break
            default: return true
            }
            return false
        }
        guard OperationRequest.excess(of: others) == nil, asked <= Self.readBytes,
            inputs <= StorageLimits.writeSize + OperationLimits.classData
        else { throw Refusal(errno: Errno.tooLarge) }
    }

    /// Adds the steps of an operation. An operation with bad arguments fails only after the earlier ones have run.
    private mutating func add(_ code: CephOperation.Code, _ operation: CephOperation, before next: CephOperation?) {
        let first = steps.count
        let format: CephOutput.Format
        do throws(WireError) { format = try addSteps(code, operation, before: next) } catch {
            steps.removeLast(steps.count - first)
            format = addFailingStep(Errno.invalid, operation)
        }
        let isOptional = operation.flags & CephOperation.mayFail != 0 && steps.count > first && !code.isStandalone
        outputs.append(CephOutput(steps: first..<steps.count, format: format, isOptional: isOptional))
    }

    /// Adds an operation's last step, which produces its output.
    private mutating func addLastStep(_ step: ObjectOperation, _ format: CephOutput.Format = .none) -> CephOutput.Format
    {
        steps.append(step)
        return format
    }

    private mutating func addFailingStep(_ errno: Int32, _ operation: CephOperation) -> CephOutput.Format {
        addLastStep(CephSteps.fail(errno, changes: operation.changes))
    }

    private mutating func addSteps(
        _ code: CephOperation.Code, _ operation: CephOperation, before next: CephOperation?
    ) throws(WireError) -> CephOutput.Format {
        switch code {
        case .read, .sparseRead: return addRead(code, operation)
        case .stat: return addLastStep(.stat, .status)
        case .listSnaps:
            if isImageData { steps.append(CephSteps.assertWhole) }
            return addLastStep(.listSnaps, .snaps)
        case .listWatchers: return addLastStep(.listWatchers, .watchers)
        case .assertVersion: return addLastStep(CephSteps.assertVersionCounter(operation.values.1))
        case .compareExtent:
            try StorageLimits.check(offset: operation.offset, length: UInt64(operation.input.count))
            return addLastStep(.compareExtent(offset: operation.offset, data: operation.input))
        case .write, .writeSame, .zero, .truncate: return try addChangeOfRange(code, operation)
        case .writeFull: return addLastStep(.writeFull(data: operation.input))
        case .append:
            return addLastStep(operation.input.isEmpty ? .create(exclusive: false) : .append(data: operation.input))
        case .remove: return addLastStep(.remove)
        case .create: return addLastStep(.create(exclusive: operation.flags & CephOperation.exclusive != 0))
        case .rollBack: return addLastStep(.rollback(to: SnapID(operation.values.0)))
        // The size hint is ignored, but it creates the object, unless the next write does so anyway.
        case .setAllocationHint: return next?.createsObject == true ? .none : addLastStep(.create(exclusive: false))
        case .copyFrom, .copyFromWithTruncation: return try addCopy(operation)
        case .getAttribute, .getAttributes, .compareAttribute, .setAttribute, .removeAttribute:
            return try addAttribute(code, operation)
        case .getOmapKeys, .getOmapValues, .getOmapHeader, .getOmapValuesByKeys, .compareOmap, .setOmapValues,
            .setOmapHeader, .clearOmap, .removeOmapKeys, .removeOmapRange:
            return try addOmap(code, operation)
        case .watch, .notify, .acknowledge: return try addWatch(code, operation)
        case .call: return try addCall(operation)
        case .listObjects: throw WireError("a listing combined with other operations")
        }
    }

    // MARK: Data

    private mutating func addRead(_ code: CephOperation.Code, _ operation: CephOperation) -> CephOutput.Format {
        // An offset beyond the maximum object size is past the end of every object.
        guard operation.offset < StorageLimits.objectSize else {
            return addLastStep(.assertExists, code == .read ? .none : .noExtents)
        }
        let (offset, rest) = (operation.offset, StorageLimits.objectSize - operation.offset)
        // A length of 0 reads to the end.
        let wanted = operation.length == 0 ? rest : min(rest, operation.length)
        let count = UInt32(min(wanted, UInt64(OperationLimits.readSize)))
        if wanted > count { steps.append(CephSteps.assertSize(atMost: offset + UInt64(count))) }
        if isImageData { steps.append(CephSteps.assertBlocksCopiedUp(offset: offset, length: count)) }
        return addLastStep(
            code == .read ? .read(offset: offset, length: count) : .sparseRead(offset: offset, length: count),
            .unchanged)
    }

    private mutating func addChangeOfRange(
        _ code: CephOperation.Code, _ operation: CephOperation
    ) throws(WireError) -> CephOutput.Format {
        let (offset, length, data) = (operation.offset, code == .truncate ? 0 : operation.length, operation.input)
        guard (try? StorageLimits.check(offset: offset, length: length)) != nil else {
            return addFailingStep(Errno.tooLarge, operation)
        }
        switch code {
        case .truncate: return addLastStep(.truncate(size: offset))
        case .write:
            guard UInt64(data.count) == length else { throw WireError("a write without its data") }
            guard data.isEmpty else { return addLastStep(.write(offset: offset, data: data)) }
            steps.append(.create(exclusive: false))
            return offset == 0 ? .none : addLastStep(CephSteps.extend(to: offset))
        // A zero-length write changes nothing, but still counts as a write.
        case _ where length == 0: return addLastStep(CephSteps.extend(to: 0))
        case .writeSame: return addLastStep(.writeSame(offset: offset, length: length, data: data))
        default:
            steps.append(.zero(offset: offset, length: length))
            return addLastStep(CephSteps.truncateIfTail(offset..<offset + length))
        }
    }

    /// A copy-from replaces all client-visible content of the object.
    private mutating func addCopy(_ operation: CephOperation) throws(WireError) -> CephOutput.Format {
        hasCopy = true
        switch found {
        case .copy(let copy)?:
            steps += [.writeFull(data: copy.data), CephSteps.clearAttributes, .clearOmap]
            steps += copy.attributes.map { .setAttribute(name: $0.name, value: $0.value) }
            return copy.omap.isEmpty ? .none : addLastStep(.setOmap(entries: copy.omap))
        case .failed(let errno)?: return addFailingStep(errno, operation)
        default:
            source = try operation.source
            return addFailingStep(Errno.inputOutput, operation)
        }
    }

    // MARK: Attributes and omaps

    private mutating func addAttribute(
        _ code: CephOperation.Code, _ operation: CephOperation
    ) throws(WireError) -> CephOutput.Format {
        if code == .getAttributes { return addLastStep(.getAttributes, .unchanged) }
        var reader = ByteReader(operation.input)
        let raw = try reader.readRaw(operation.nameCount)
        let value = try reader.readRaw(reader.remaining)
        guard let text = raw.withUnsafeBytes({ String(validating: $0.bindMemory(to: UInt8.self), as: UTF8.self) })
        else { throw WireError("the name of an attribute is not UTF-8") }
        let name = Name(text)
        guard name.utf8.count <= StorageLimits.attributeName else {
            return addFailingStep(Errno.nameTooLong, operation)
        }
        switch code {
        case .getAttribute: return addLastStep(.getAttribute(name: name), .unchanged)
        case .setAttribute: return addLastStep(.setAttribute(name: name, value: value))
        case .removeAttribute:
            steps.append(.assertExists)
            return addLastStep(.removeAttribute(name: name))
        default:
            guard let comparison = Comparison(rawValue: operation.comparison) else {
                throw WireError("an unknown comparison \(operation.comparison)")
            }
            guard operation.comparesNumbers else {
                return addLastStep(.compareAttribute(name: name, comparison, value: .bytes(value)), .holds)
            }
            var number = ByteReader(value)
            return addLastStep(CephSteps.compare(try number.readU64(), comparison, attribute: name), .holds)
        }
    }

    private mutating func addOmap(
        _ code: CephOperation.Code, _ operation: CephOperation
    ) throws(WireError) -> CephOutput.Format {
        var reader = ByteReader(operation.input)
        switch code {
        case .getOmapKeys, .getOmapValues:
            let after = try reader.readBytes(atMost: StorageLimits.omapKey)
            let limit = UInt32(clamping: min(try reader.readU64(), UInt64(OperationLimits.listing)))
            let prefix =
                try code == .getOmapValues && reader.remaining > 0
                ? reader.readBytes(atMost: StorageLimits.omapKey) : .empty
            let list = ObjectOperation.listOmap(after: after, prefix: prefix, limit: limit)
            return addLastStep(list, code == .getOmapKeys ? .omapKeys : .unchanged)
        case .getOmapValuesByKeys: return addLastStep(.getOmap(keys: try Self.readOmapKeys(&reader)), .unchanged)
        case .compareOmap: return addLastStep(CephSteps.compareOmap(operation.input))
        case .setOmapValues:
            let entries = try reader.readArray(atMost: CephLimits.maxListEntries) { r throws(WireError) in
                KeyValue(
                    try r.readBytes(atMost: StorageLimits.omapKey), try r.readBytes(atMost: StorageLimits.omapValue))
            }
            return addLastStep(.setOmap(entries: entries))
        case .clearOmap:
            steps.append(.assertExists)
            return addLastStep(.clearOmap)
        case .removeOmapKeys:
            steps.append(.assertExists)
            return addLastStep(.removeOmap(keys: try Self.readOmapKeys(&reader)))
        case .removeOmapRange:
            let from = try reader.readBytes(atMost: StorageLimits.omapKey)
            steps.append(.assertExists)
            return addLastStep(.removeOmapRange(from: from, to: try reader.readBytes(atMost: StorageLimits.omapKey)))
        // Omap headers are not supported, and read as empty.
        case .getOmapHeader: return addLastStep(.assertExists)
        default: return addLastStep(.create(exclusive: false))
        }
    }

    private static func readOmapKeys(_ reader: inout ByteReader) throws(WireError) -> [Bytes] {
        try reader.readArray(atMost: CephLimits.maxListEntries) { r throws(WireError) in
            try r.readBytes(atMost: StorageLimits.omapKey)
        }
    }

    // MARK: Watches and classes

    private mutating func addWatch(
        _ code: CephOperation.Code, _ operation: CephOperation
    ) throws(WireError) -> CephOutput.Format {
        var reader = ByteReader(operation.input)
        switch code {
        case .notify:
            _ = try reader.readU32()
            let milliseconds = try reader.readU32().multipliedReportingOverflow(by: 1000)
            let payload = try reader.readBytes(atMost: OperationLimits.notification)
            let longest = OperationLimits.notifyMilliseconds
            let timeout = milliseconds.overflow ? longest : min(milliseconds.partialValue, longest)
            return addLastStep(.notify(payload: payload, timeoutMilliseconds: timeout), .notifyReply(operation.cookie))
        case .acknowledge:
            let (number, cookie) = (try reader.readU64(), try reader.readU64())
            let payload = try reader.remaining > 0 ? reader.readBytes(atMost: OperationLimits.notification) : .empty
            return addLastStep(
                .acknowledge(notification: number, cookie: CephCookie.convert(cookie, of: instance), payload: payload))
        default:
            let cookie = CephCookie.convert(operation.cookie, of: instance)
            let timeout = min(operation.watchSeconds, CephCookie.maxWatchTimeoutSeconds) * 1000
            let milliseconds = timeout == 0 ? CephCookie.defaultTimeout : timeout
            switch CephOperation.WatchAction(rawValue: operation.watchAction) {
            case .begin, .beginLegacy: return addLastStep(.watch(cookie: cookie, timeoutMilliseconds: milliseconds))
            case .renew, .ping:
                // An expired watch must not be registered again, or the client would not learn that it was
                // disconnected.
                steps.append(CephSteps.assertWatched(cookie))
                return addLastStep(.watch(cookie: cookie, timeoutMilliseconds: milliseconds))
            case .end: return addLastStep(.unwatch(cookie: cookie))
            case nil: throw WireError("an unknown kind of watch \(operation.watchAction)")
            }
        }
    }

    private mutating func addCall(_ operation: CephOperation) throws(WireError) -> CephOutput.Format {
        let (className, method, input) = try operation.call
        // A copy-up passes the parent's data in a call, so the input can be as large as an object.
        guard input.count <= StorageLimits.writeSize + OperationLimits.classData else {
            throw WireError("a call with \(input.count) bytes")
        }
        guard let call = CephClasses.call(className, method, input, osdClasses: classes) else {
            return addFailingStep(Errno.notSupported, operation)
        }
        return addLastStep(call, .unchanged)
    }
}

extension CephOperation.Code {
    /// True for operations that a PG accepts only as the single step of a request.
    var isStandalone: Bool { self == .rollBack || self == .notify || self == .acknowledge }
}

extension CephOperation {
    fileprivate var copies: Bool { code == Code.copyFrom.rawValue || code == Code.copyFromWithTruncation.rawValue }

    fileprivate var changesData: Bool {
        copies
            || [Code.write, .writeFull, .writeSame, .append, .zero, .truncate, .remove].contains { $0.rawValue == code }
    }

    fileprivate var call: (className: String, method: String, input: Bytes) {
        get throws(WireError) {
            var reader = ByteReader(input)
            let names = (String(try reader.readRaw(classCount)), String(try reader.readRaw(methodCount)))
            return (names.0, names.1, try reader.readRaw(reader.remaining))
        }
    }

    /// True for a write that creates a missing object, or fails the whole request.
    fileprivate var createsObject: Bool {
        (code == Code.write.rawValue || code == Code.writeFull.rawValue) && flags & Self.mayFail == 0
    }
}

/// Watch cookies. Each Ceph client chooses its own, so two clients may use the same cookie. The stored form is made
/// unique per client.
enum CephCookie {
    /// The default watch timeout in milliseconds. `maxWatchTimeoutSeconds` is the maximum in seconds.
    static let defaultTimeout: UInt32 = 30_000
    static let maxWatchTimeoutSeconds: UInt32 = 86_400

    /// Converts a client's cookie to its stored form, or back.
    static func convert(_ cookie: UInt64, of run: UInt64) -> UInt64 { cookie ^ run &* 0x9e37_79b9_7f4a_7c15 }
}

extension CephObjectRequest {
    /// True for an object whose name has the form `INODE.NNNNNNNN`.
    fileprivate var isForFileData: Bool {
        let parts = String(name).split(separator: ".")
        return parts.count == 2 && parts[1].count == 8 && parts.allSatisfy { $0.allSatisfy(\.isHexDigit) }
    }
}
