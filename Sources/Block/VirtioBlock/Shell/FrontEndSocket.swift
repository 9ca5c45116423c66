import Glibc

/// A unix socket whose messages come with files. It blocks, so it has its own thread.
package struct FrontEndSocket: Sendable {
    package let descriptor: CInt

    package init(_ descriptor: CInt) { self.descriptor = descriptor }

    /// Space for the files attached to a message: a header of 16 bytes, then their descriptors.
    private static let controlBytes = 16 + 4 * Limits.maxMemoryRegions

    /// The next message; nil at the end, or when the input is not a message.
    package func receive() -> FrontEndMessage? {
        var (header, files) = ([UInt8](repeating: 0, count: FrontEndMessage.headerBytes), [CInt]())
        guard receiveExactly(&header, files: &files) else { return nil }
        var message = header.withUnsafeBytes { bytes in
            FrontEndMessage(
                request: bytes.load(as: UInt32.self), flags: bytes.load(fromByteOffset: 4, as: UInt32.self),
                files: files)
        }
        let count = header.withUnsafeBytes { $0.load(fromByteOffset: 8, as: UInt32.self) }
        message.payload = [UInt8](repeating: 0, count: Int(min(count, UInt32(Limits.messageBytes))))
        guard count <= Limits.messageBytes, receiveExactly(&message.payload, files: &message.files) else {
            for file in message.files { close(file) }
            return nil
        }
        return message
    }

    private func receiveExactly(_ bytes: inout [UInt8], files: inout [CInt]) -> Bool {
        var have = 0
        while have < bytes.count {
            let count = bytes.withUnsafeMutableBytes { target in
                var piece = iovec(iov_base: target.baseAddress! + have, iov_len: target.count - have)
                return withUnsafeTemporaryAllocation(byteCount: Self.controlBytes, alignment: 8) { control in
                    var message = msghdr()
                    message.msg_control = control.baseAddress
                    message.msg_controllen = control.count
                    let count = withUnsafeMutablePointer(to: &piece) { piece in
                        message.msg_iov = piece
                        message.msg_iovlen = 1
                        return recvmsg(descriptor, &message, Int32(MSG_CMSG_CLOEXEC))
                    }
                    if count > 0, message.msg_controllen >= 20 {
                        let end = min(control.load(as: Int.self), message.msg_controllen)
                        for offset in stride(from: 16, to: end, by: 4) {
                            files.append(control.load(fromByteOffset: offset, as: CInt.self))
                        }
                    }
                    return count
                }
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return false }
            have += count
        }
        return true
    }

    /// False when the other side has closed the socket.
    @discardableResult
    package func send(_ message: FrontEndMessage) -> Bool {
        var bytes = message.header + message.payload
        return bytes.withUnsafeMutableBytes { source in
            var piece = iovec(iov_base: source.baseAddress, iov_len: source.count)
            return withUnsafeTemporaryAllocation(byteCount: Self.controlBytes, alignment: 8) { control in
                var header = msghdr()
                if !message.files.isEmpty {
                    let length = 16 + 4 * message.files.count
                    control.storeBytes(of: length, as: Int.self)
                    control.storeBytes(of: SOL_SOCKET, toByteOffset: 8, as: CInt.self)
                    control.storeBytes(of: 1, toByteOffset: 12, as: CInt.self)  // SCM_RIGHTS
                    for (index, file) in message.files.enumerated() {
                        control.storeBytes(of: file, toByteOffset: 16 + 4 * index, as: CInt.self)
                    }
                    header.msg_control = control.baseAddress
                    header.msg_controllen = (length + 7) & ~7
                }
                return withUnsafeMutablePointer(to: &piece) { piece in
                    header.msg_iov = piece
                    header.msg_iovlen = 1
                    return sendmsg(descriptor, &header, Int32(MSG_NOSIGNAL)) == source.count
                }
            }
        }
    }
}
