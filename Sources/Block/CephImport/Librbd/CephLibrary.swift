import Dispatch
import Glibc
import RBD

/// Ceph's librbd and librados. They are loaded only to move images in, so that Nacre does not depend on them.
struct CephLibrary: @unchecked Sendable {
    typealias Handle = UnsafeMutableRawPointer
    typealias Text = UnsafePointer<CChar>
    /// A result that the library writes.
    typealias Out = UnsafeMutableRawPointer

    private let handle: Handle

    init() throws(RBDError) {
        guard let handle = dlopen("librbd.so.1", RTLD_NOW | RTLD_LOCAL) else {
            throw RBDError(errno: ELIBACC, "Ceph's library librbd is not installed: install the package librbd1")
        }
        self.handle = handle
        // The newest function that is used.
        guard dlsym(handle, "rbd_snap_create2") != nil else {
            throw RBDError(errno: ELIBACC, "librbd is older than Ceph 16: install a newer package librbd1")
        }
    }

    /// A function of librbd, or of librados, on which it depends.
    func function<Function>(_ name: String, _ type: Function.Type) -> Function {
        guard let address = dlsym(handle, name) else { preconditionFailure("librbd lacks \(name)") }
        return unsafeBitCast(address, to: type)
    }

    /// Calls a function that takes a handle, and has no result to check.
    func release(_ name: String, _ object: Handle) {
        function(name, (@convention(c) (Handle) -> Void).self)(object)
    }

    /// Throws for a negative result, which is an errno.
    static func check(_ result: some BinaryInteger, _ what: @autoclosure () -> String) throws(RBDError) {
        guard result < 0 else { return }
        let code = Int32(0 - result)
        throw RBDError(errno: code, "Ceph: \(what()): \(String(cString: strerror(code)))")
    }

    /// Repeats a call with more room while it answers ERANGE. The library's records consist of words.
    static func words(
        _ what: @autoclosure () -> String, _ call: (_ buffer: Out, _ bytes: Int) -> some BinaryInteger
    ) throws(RBDError) -> [UInt64] {
        var count = 512
        while true {
            var words = [UInt64](repeating: 0, count: count)
            let result = call(&words, count * 8)
            guard result != -ERANGE else {
                count *= 4
                continue
            }
            try check(result, what())
            return words
        }
    }

    /// The text at an address in a record.
    static func text(at address: UInt64) -> String {
        UnsafePointer<CChar>(bitPattern: UInt(address)).map { String(cString: $0) } ?? ""
    }

    /// The texts in a buffer, each of which ends with a zero.
    static func texts(in words: [UInt64], bytes: Int) -> [String] {
        words.withUnsafeBytes { all in
            all.prefix(bytes).split(separator: 0, omittingEmptySubsequences: false).dropLast().map {
                String(decoding: $0, as: UTF8.self)
            }
        }
    }

    /// The library blocks until Ceph answers.
    static func onOwnThread<Output: Sendable>(_ work: @escaping @Sendable () throws -> Output) async throws -> Output {
        try await withCheckedThrowingContinuation { continuation in
            // An image that only the work refers to is closed before the caller goes on, and perhaps exits.
            nonisolated(unsafe) var pending = Optional(work)
            DispatchQueue(label: "librbd").async {
                guard let result = pending.take().map({ Result(catching: $0) }) else { return }
                continuation.resume(with: result)
            }
        }
    }
}
