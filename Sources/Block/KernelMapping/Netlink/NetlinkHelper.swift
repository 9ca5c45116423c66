import CSupport
import Glibc
import Wire

/// Sends a message to the kernel from a helper process, because the send may block in the kernel.
package struct NetlinkHelper {
    private let file: Int32
    private var message: [UInt8]
    private let familyRequest: [UInt8]
    /// A file in `/sys` that is rewritten with its present text before the message is sent; -1 for none.
    package var fileToRewrite: Int32 = -1

    /// A message for a netlink socket or a file in `/sys`. With a `familyRequest`, the family is looked up first, and
    /// the message goes to it.
    package init(_ file: Int32, _ message: Bytes, familyRequest: Bytes = .empty) {
        self.file = file
        self.message = message.array
        self.familyRequest = familyRequest.array
    }

    /// Delivers the message, and returns a reply of at most `capacity` bytes. Throws ETIMEDOUT on timeout.
    package func run(
        capacity: Int = 0, milliseconds: Int32 = MappingLimits.kernelTimeoutMilliseconds
    ) throws(MappingError) -> Bytes {
        var message = message
        var reply = [UInt8](repeating: 0, count: capacity)
        let count = message.withUnsafeMutableBytes { message in
            familyRequest.withUnsafeBytes { query in
                var request = nacre_netlink_helper()
                request.file = file
                request.message = message.baseAddress
                request.length = message.count
                request.question = query.isEmpty ? nil : query.baseAddress
                request.question_length = query.count
                request.before = fileToRewrite
                return nacre_ask_by_child(&request, &reply, capacity, milliseconds)
            }
        }
        guard count >= 0 else { throw .system(errno, "the kernel") }
        return Bytes(Array(reply[..<count]))
    }
}
