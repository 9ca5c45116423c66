import NBD
import RBD
import Wire

/// The name that a client requests: `NAME@@OPTION,OPTION…`. No image spec contains `@@`.
///
/// `/etc/nbdtab` cannot hold `,` and `=`, so `@@` and `:` may stand for them.
package struct ExportName: Hashable, Sendable {
    /// The options that a client appends to the export name.
    package struct Options: Hashable, Sendable {
        /// `attachment=NUMBER`
        package var attachment: UInt64?
        /// `client=NAME`: the client is the same writer at every gateway, and from every address.
        package var client: String?
        /// `device=ID.NUMBER`, which `rbd device map` sends: the id of the device in hexadecimal, and the number of this
        /// connection.
        package var connection: DeviceConnection?
        /// `wait-for-space`
        package var waitsForSpace = false
        /// `reserve`, in a device's request for the description: see `SpaceReserve`.
        package var opensReserve = false
        /// `closed`, in a device's request for the description: see `RenewedDevices`.
        package var isClosed = false
        /// `read-only`
        package var isReadOnly = false
        /// `id=ID`, which devices and vhost-user disks of snapshots use: the image must still have this id.
        package var id: String?

        package init() {}
    }

    /// The name without the options.
    package let base: String
    package private(set) var options = Options()

    private static let separator = "@@"

    /// Takes the name literally, without parsing options.
    package init(plain name: String) { base = name }

    /// Throws for an option that is not understood.
    package init(_ name: String) throws(OpenFailure) {
        guard let range = name.utf8.firstRange(of: Self.separator.utf8) else {
            base = name
            return
        }
        base = String(decoding: name.utf8[..<range.lowerBound], as: UTF8.self)
        let list = String(decoding: name.utf8[range.upperBound...], as: UTF8.self)
        for word in list.split(separator: Self.separator).flatMap({ $0.split(separator: ",") }) {
            let parts = word.split(maxSplits: 1, omittingEmptySubsequences: false) { $0 == "=" || $0 == ":" }
            guard set(parts[0], parts.dropFirst().first) else {
                throw OpenFailure(
                    .invalid,
                    "'\(ImageSpec.displayName(String(word)))' is not an option of an export: give attachment=NUMBER, "
                        + "client=NAME without blanks, read-only, or wait-for-space")
            }
        }
    }

    private mutating func set(_ option: Substring, _ value: Substring?) -> Bool {
        switch (option, value) {
        case ("wait-for-space", nil): options.waitsForSpace = true
        case ("reserve", nil) where options.connection != nil: options.opensReserve = true
        case ("closed", nil) where options.connection != nil: options.isClosed = true
        case ("read-only", nil): options.isReadOnly = true
        case ("id", let value?): options.id = String(value)
        case ("attachment", let value?):
            guard let number = UInt64(value), number > 0 else { return false }
            options.attachment = number
        case ("client", let value?):
            guard (1...OwnershipLimits.maxPeerOrSeatBytes).contains(value.utf8.count),
                value.utf8.allSatisfy({ $0 > UInt8(ascii: " ") })
            else { return false }
            options.client = String(value)
        case ("device", let value?):
            let parts = value.split(separator: ".")
            guard parts.count == 2, let device = UInt64(parts[0], radix: 16), let number = UInt64(parts[1]) else {
                return false
            }
            options.connection = DeviceConnection(device: device, number: number)
        default: return false
        }
        return true
    }
}
