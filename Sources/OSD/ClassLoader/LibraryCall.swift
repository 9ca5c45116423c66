import CObjectClass
import ObjectClass
import Protocol
import Storage
import Wire

/// The state of one call to a library's method. The method's `nacre_object` handle points to this object.
final class LibraryCall {
    typealias Function = @convention(c) (UnsafePointer<nacre_osd>?, OpaquePointer?, nacre_bytes) -> Int32

    /// Errnos that a method must not return. Clients treat them as cluster states: they would resend forever, or stop
    /// as if they were blocklisted.
    private static let reserved = [
        Errno.tryAgain, Errno.awaitsSpace, Errno.blocklisted, Errno.stale, Errno.oldSnapshots,
    ]
    private static let limits = [Errno.tooLarge, Errno.noSpace, Errno.quota]
    private static let largestErrno: Int32 = 133

    let object: any ObjectContext
    private var output: [UInt8] = []
    /// The buffers lent to the method.
    private var lent: [Bytes] = []
    /// Why the method must run again. If set, it overrides the method's return value.
    private var interruption: ClassFailure?
    private var exceededLimit: ClassFailure?

    init(on object: any ObjectContext) { self.object = object }

    func run(_ function: Function, _ input: Bytes) throws(ClassFailure) -> Bytes {
        let handle = OpaquePointer(Unmanaged.passUnretained(self).toOpaque())
        let result = withUnsafePointer(to: nacre_osd.functions) { function($0, handle, retainForCall(input)) }
        if let failure = interruption ?? exceededLimit { throw failure }
        guard result != 0 else { return Bytes(output) }
        let isUsable = (-Self.largestErrno..<0).contains(result) && !Self.reserved.contains(-result)
        throw .errno(isUsable ? -result : Errno.inputOutput)
    }

    /// Runs the body of one of the OSD's functions, and returns its result for C.
    static func runReturningStatus(_ handle: OpaquePointer?, _ body: (LibraryCall) throws(ClassFailure) -> Void)
        -> Int32
    {
        guard let handle else { return -Errno.invalid }
        let call = Unmanaged<LibraryCall>.fromOpaque(UnsafeRawPointer(handle)).takeUnretainedValue()
        guard call.interruption == nil else { return -Errno.tryAgain }
        do throws(ClassFailure) {
            try body(call)
            return 0
        } catch {
            if case .errno(let errno) = error, errno != Errno.awaitsSpace { return -errno }
            call.interruption = error
            return -Errno.tryAgain
        }
    }

    /// The bytes stay in memory until the call ends.
    func retainForCall(_ bytes: Bytes) -> nacre_bytes {
        lent.append(bytes)
        return bytes.withUnsafeBytes { nacre_bytes(data: $0.baseAddress, size: $0.count) }
    }

    func append(output data: nacre_bytes) throws(ClassFailure) {
        output += try data.copy(atMost: OperationLimits.classData - output.count).array
    }

    /// The last omap entry that a step returns; ENODATA if it returns none.
    func entry(_ step: ObjectOperation) throws(ClassFailure) -> KeyValue {
        var reader = ByteReader(try object.perform(step))
        let entries = try? reader.readArray(atMost: 2) { r throws(WireError) in try KeyValue(from: &r) }
        guard let entries else { throw .errno(Errno.inputOutput) }
        guard let entry = entries.last else { throw .errno(Errno.noData) }
        return entry
    }

    /// The first omap entry whose key is greater; ENODATA if there is none.
    func entry(after key: Bytes) throws(ClassFailure) -> KeyValue {
        var next = try entry(.listOmap(after: key, prefix: .empty, limit: 1))
        // A listing that starts after the empty key includes that key.
        if next.key.isEmpty { next = try entry(.listOmap(after: key, prefix: .empty, limit: 2)) }
        guard !next.key.isEmpty else { throw .errno(Errno.noData) }
        return next
    }

    /// Applies a write step. Exceeding a limit fails the whole call, so that a method cannot commit half of its work.
    func applyWriteStep(_ step: () throws(ClassFailure) -> ObjectOperation) throws(ClassFailure) {
        do { try object.perform(step()) } catch {
            if case .errno(let errno) = error, Self.limits.contains(errno) { exceededLimit = error }
            throw error
        }
    }
}

extension nacre_bytes {
    /// Copies the bytes. Fails with EFBIG if they exceed the limit.
    func copy(atMost limit: Int) throws(ClassFailure) -> Bytes {
        guard (0...limit).contains(size) else { throw .errno(Errno.tooLarge) }
        guard data != nil || size == 0 else { throw .errno(Errno.invalid) }
        return Bytes(copying: UnsafeRawBufferPointer(start: data, count: size))
    }
}
