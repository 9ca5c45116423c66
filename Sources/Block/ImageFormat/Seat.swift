/// The formats of a seat: the identity of a writer that stays the same when it reconnects.
///
/// | writer | seat |
/// |---|---|
/// | the clients on a gateway's host | `HOST BOOT ADDRESS…` |
/// | the clients on another machine | `ADDRESS at HOST BOOT ADDRESS…` |
/// | a device | `device ID` |
/// | the holder of an attachment | `attachment NUMBER` |
/// | a client that names itself | that name |
package enum Seat {
    /// The clients on the host of a gateway. They reconnect to its next process at the same addresses, but do not survive
    /// a reboot.
    package static func gateway(host: String, boot: String, addresses: [String]) -> String {
        ([host, boot] + addresses).joined(separator: " ")
    }

    /// The clients that reach a gateway from another machine.
    package static func machine(_ address: String, at gateway: String) -> String { "\(address) at \(gateway)" }

    package static func device(_ id: UInt64) -> String { "device \(ImageNaming.hexadecimal(id))" }

    package static func attachment(_ number: UInt64) -> String { "attachment \(number)" }

    package static func isDevice(_ seat: String) -> Bool { seat.hasPrefix("device ") && fields(seat).count == 2 }

    /// True for the clients of a gateway on another machine.
    package static func isRemote(_ seat: String) -> Bool { fields(seat).dropFirst().first == "at" }

    /// True if both seats may be one client that has used two gateways.
    package static func areOnOneMachine(_ one: String, _ other: String) -> Bool {
        let (one, other) = (fields(one), fields(other))
        return one.count > 2 && other.count > 2 && one[..<2] == other[..<2]
    }

    /// The seat without its boot id, for display.
    package static func displayName(_ seat: String) -> String {
        var fields = fields(seat)
        let boot = isRemote(seat) ? 3 : 1
        if fields.count > boot + 1 { fields.remove(at: boot) }
        return fields.joined(separator: " ")
    }

    private static func fields(_ seat: String) -> [Substring] { seat.split(separator: " ") }
}
