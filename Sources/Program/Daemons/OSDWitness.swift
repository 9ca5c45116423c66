import ClusterMap
import CommandSupport
import Glibc
import NIOPosix
import OSD
import Protocol
import Wire

/// The command that an `ExitWitness` runs.
package enum OSDWitness {
    package static let commandName = "report-exit"

    /// For `OSDConfiguration.witnessCommand`.
    package static var command: [String]? {
        guard let program = realpath("/proc/self/exe", nil) else { return nil }
        defer { free(program) }
        return [String(cString: program), commandName]
    }

    package static func report(osd: Int32, incarnation: UInt64, in directory: String, to monitors: String) async throws
    {
        let endpoints = monitors.split(separator: ",").compactMap { Endpoint(String($0)) }
        guard !endpoints.isEmpty else { throw CommandError(errno: EINVAL, "only an OSD can start this command") }
        let reply = try await ExitWitness.report(
            ExitNotice(osd: OSDID(osd), incarnation: incarnation), in: directory, to: endpoints,
            on: MultiThreadedEventLoopGroup(numberOfThreads: 1).next())
        guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
    }
}
