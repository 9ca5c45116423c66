import Protocol

/// The numbers of gateways, as `status` shows them.
package struct GatewayCounts: Report, Hashable, Sendable {
    /// How many there are.
    package var numGateways: Int
    /// How many are refused because their keys are not valid any more.
    package var numRefused: Int
    /// How many are silent.
    package var numSilent: Int
    /// The names of the first refused gateways.
    package var refused: [String]
    /// The names of the first silent gateways.
    package var silent: [String]
}

extension GatewayCounts {
    /// `3, opal refused (key)`
    package var text: String {
        let missed = refused.map { ", \($0) refused (key)" } + silent.map { ", \($0) silent" }
        let more = numRefused + numSilent - min(missed.count, 3)
        return "\(numGateways)" + missed.prefix(3).joined() + (more > 0 ? " and \(more) more" : "")
    }
}

/// A gateway, in the reply to `gateway ls`.
package struct GatewayLine: Codable, Hashable, Sendable {
    /// An image that clients use through the gateway.
    package struct Export: Codable, Hashable, Sendable {
        package var image: String
        package var numClients: UInt32
        /// The first few of the image's clients.
        package var clients: [String]
    }

    package var name: String
    /// `serves`, `awaited`, `silent` or `refused`.
    package var state: String
    /// When the gateway went silent; absent while it serves.
    package var silentSince: String?
    /// The entity that the gateway authenticates as; empty if no key is needed.
    package var entity: String
    /// The addresses where clients connect.
    package var addrs: [String]
    /// How many images are in use, and by how many clients. This and the following field are absent if the gateway has
    /// not reported.
    package var numImages: UInt32?
    package var numClients: UInt32?
    /// The first few of the images in use.
    package var exports: [Export]?
    /// How many connections a restart of the gateway closes, and the first few of them. Absent if it does not tell.
    package var numClosedAtRestart: UInt32?
    package var closedAtRestart: [String]?

    init(_ name: String, _ record: GatewayRecord, _ state: GatewayState, _ reported: GatewayReport?) {
        (self.name, self.state, entity, addrs) = (name, state.rawValue, record.entity, record.addresses)
        if record.silentSince != 0 { silentSince = Text.time(record.silentSince) }
        (numImages, numClients) = (reported?.exportCount, reported?.clientCount)
        exports = reported?.exports.map { Export(image: $0.image, numClients: $0.clientCount, clients: $0.clients) }
        numClosedAtRestart = reported?.closedAtRestart?.count
        closedAtRestart = reported?.closedAtRestart?.first.map { "\($0.text) on \($0.image)" }
    }
}

extension [GatewayLine] {
    var table: String {
        let titles: [(String, Alignment)] = [
            ("NAME", .left), ("STATE", .left), ("ADDRESS", .left), ("CLIENTS", .right), ("IMAGES", .left),
        ]
        return TextFormat.table(
            titles,
            map { gateway in
                let exports = gateway.exports ?? [], more = Int(gateway.numImages ?? 0) - exports.prefix(3).count
                let images = exports.prefix(3).map { Text.short($0.image) }.joined(separator: ", ")
                return [
                    Text.short(gateway.name), gateway.state == "refused" ? "refused (key)" : gateway.state,
                    gateway.addrs.map { Text.short($0) }.joined(separator: ", "),
                    gateway.numClients.map { "\($0)" } ?? "-", images + (more > 0 ? " and \(more) more" : ""),
                ]
            })
    }
}
