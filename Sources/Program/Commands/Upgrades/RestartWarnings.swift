import CommandSupport
import MonitorCommands

/// Tells which clients lose their connection when the gateways of a host restart.
struct RestartWarnings: Sendable {
    let host: String
    let administration: Administration

    /// A line for each such client. An upgrade does not depend on the answer.
    func lines() async -> [String] {
        let gateways: [GatewayLine]
        do { gateways = try await administration.report("gateway ls") } catch {
            return ["the clients that will lose their connection are not known: \(error)"]
        }
        return gateways.filter { $0.name == host || $0.name.hasPrefix(host + ":") }.flatMap(Self.lines)
    }

    private static func lines(of gateway: GatewayLine) -> [String] {
        func lines(_ clients: [String], of count: UInt32?, _ effect: String) -> [String] {
            let more = Int(count ?? 0) - clients.count
            return (clients + (more > 0 ? ["\(more) more of gateway \(gateway.name)"] : [])).map { "\(effect): \($0)" }
        }
        if let clients = gateway.closedAtRestart {
            return lines(clients, of: gateway.numClosedAtRestart, "will lose its connection")
        }
        // The gateway or the leading monitor is older than release 0.12.
        let clients = (gateway.exports ?? []).flatMap { export in export.clients.map { "\($0) on \(export.image)" } }
        return lines(clients, of: gateway.numClients, "will lose its connection if it uses TLS, NVMe or vhost-user")
    }
}
