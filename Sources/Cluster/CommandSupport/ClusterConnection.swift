import Authentication
import ClusterMap
import Glibc
import Logging
import Protocol
import RADOS
import Wire

/// A connection to a cluster, for commands.
package struct ClusterConnection: CommandTransport {
    /// The connected cluster.
    package let cluster: Cluster

    /// How long a command may take after a monitor has received it.
    package static let commandTime: Duration = .seconds(60)

    package init(cluster: Cluster) { self.cluster = cluster }

    /// Connects through one of the monitors. Throws ETIMEDOUT when none answers within the timeout, and immediately
    /// when all refuse.
    package static func open(
        monitors: [Endpoint], key: KeySource = .none, timeoutSeconds: Double
    ) async throws(CommandError) -> ClusterConnection {
        var logger = Logger(label: "nacre")
        logger.logLevel = .critical
        do throws(RADOSError) {
            let cluster = try await Cluster.connect(
                monitors: monitors, name: ClientName.own("admin"), key: key.entry,
                timeout: .milliseconds(Int64(min(max(timeoutSeconds, 0.001), 86_400) * 1000)), logger: logger)
            return ClusterConnection(cluster: cluster)
        } catch {
            throw key.failure(error)
        }
    }

    /// Connects, runs `body`, and ends the connection.
    package static func with<Value>(
        monitors: [Endpoint], key: KeySource, _ body: (ClusterConnection) async throws(CommandError) -> Value
    ) async throws(CommandError) -> Value {
        let connection = try await open(monitors: monitors, key: key, timeoutSeconds: 10)
        let result: Result<Value, CommandError>
        do throws(CommandError) { result = .success(try await body(connection)) } catch { result = .failure(error) }
        await connection.close()
        return try result.get()
    }

    package func send(
        _ command: [String], _ arguments: [String: String], _ input: Bytes
    ) async throws(CommandError) -> CommandReply {
        do throws(RADOSError) {
            return try await cluster.command(command, arguments: arguments, input: input, timeout: Self.commandTime)
        } catch {
            throw CommandError(error)
        }
    }

    /// The newest map.
    package func map() async throws(CommandError) -> OSDMap {
        do throws(RADOSError) { return try await cluster.map() } catch { throw CommandError(error) }
    }

    /// Sends commands without printing their results.
    package var silent: Administration {
        Administration(monitor: self, output: Output(format: .json, isPretty: false) { _ in })
    }

    /// Ends the connection.
    package func close() async { await cluster.shutdown() }
}

extension KeySource {
    /// The error for a failed connection. If access was denied, it also explains why no key was found.
    package func failure(_ error: RADOSError) -> CommandError {
        guard error.errno == EACCES, let problem else { return CommandError(error) }
        return CommandError(errno: EACCES, "\(error). To use a key: \(problem)")
    }
}

extension Endpoint {
    /// Parses an address as users type it. The port may be omitted. Throws EINVAL with the expected form.
    package init(reading text: String, defaultPort: UInt16) throws(CommandError) {
        var address = in6_addr()
        if let endpoint = Endpoint(text, defaultPort: defaultPort) {
            self = endpoint
        } else if inet_pton(AF_INET6, text, &address) == 1,
            let endpoint = Endpoint("[\(text)]", defaultPort: defaultPort)
        {
            // An IPv6 address without a port is unambiguous, even without brackets.
            self = endpoint
        } else if text.contains("::") || text.count(where: { $0 == ":" }) > 1, !text.contains("[") {
            throw CommandError(
                errno: EINVAL, "'\(text)' is not an address: IPv6 needs brackets, as in [::1]:\(defaultPort)")
        } else {
            throw CommandError(
                errno: EINVAL, "'\(text)' is not an address: give HOST:PORT, as in 127.0.0.1:\(defaultPort)")
        }
    }
}
