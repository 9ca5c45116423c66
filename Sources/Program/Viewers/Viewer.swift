import Authentication
import CommandSupport
import Protocol
import RADOS
import Wire

/// A connection with the key of a web page's user. So the monitors and OSDs decide what the user may read.
package struct Viewer: CommandTransport {
    package let cluster: Cluster
    /// The capabilities that came with the key. They only select what is shown.
    package let capabilities: Capabilities
    private let reads = SharedReads()

    static let monitorTimeout: Duration = .seconds(10)

    init(_ cluster: Cluster, key: Keyring.Entry?) {
        self.cluster = cluster
        capabilities = key.map { Capabilities(words: $0.capabilities) } ?? .everything
    }

    package var monitors: Administration {
        Administration(monitor: self, output: Output(format: .json, isPretty: false) { _ in })
    }

    package func send(_ command: [String], _ arguments: [String: String], _ input: Bytes) async throws(CommandError)
        -> CommandReply
    {
        do throws(RADOSError) {
            return try await cluster.command(command, arguments: arguments, input: input, timeout: Self.monitorTimeout)
        } catch {
            throw CommandError(error)
        }
    }

    /// See `SharedReads`.
    package func read<Value: Sendable>(
        _ subject: String, timeout: Duration = .seconds(3), _ operation: @escaping @Sendable () async throws -> Value
    ) async -> Reading<Value> {
        await reads.read(subject, timeout: timeout, operation)
    }
}
