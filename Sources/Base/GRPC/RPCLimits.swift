/// What a client may demand of a server.
package enum RPCLimits {
    /// The kubelet opens a connection for each call.
    package static let connections = 512
    /// The open streams of one connection. Clients queue further calls.
    package static let streams = 128
    /// The calls that run in one server, including those that were cancelled and have not ended yet.
    package static let calls = 1024
    /// The headers of one request. As in HTTP/2, each counts 32 bytes more than its name and value.
    package static let headerBytes = 8 << 10
    /// The message of one request.
    package static let messageBytes = 64 << 10
    /// The incomplete requests of one connection, together.
    package static let bufferedBytes = 1 << 20
    /// The fields of one message, without those of nested messages.
    package static let fields = 1024
    /// The levels of nested messages.
    package static let nesting = 8
    /// Longer error messages are truncated, because clients also limit headers.
    package static let errorBytes = 2048
}
