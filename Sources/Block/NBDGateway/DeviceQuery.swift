import RBD

/// What a device of `rbd device map` asks for with the description of its export. See `ExportProperties`.
struct DeviceQuery: Sendable {
    static let displaced = "displaced"

    let connection: DeviceConnection
    let opensReserve: Bool
    let isClosed: Bool
    private let found: FoundImage

    /// Nil unless a device asks that may write.
    init?(_ found: FoundImage) {
        guard let connection = found.options.connection, !found.isReadOnly, !found.isDetached, found.snapshot == nil
        else { return nil }
        (self.connection, self.found) = (connection, found)
        (opensReserve, isClosed) = (found.options.opensReserve, found.options.isClosed)
    }

    /// The notes for the description.
    func answer(at gateway: GatewayActivity) async throws -> [String] {
        var isDisplaced = false
        if found.info.header.owner?.seat != Seat.device(connection.device) {
            isDisplaced = try await RenewedDevices.isDisplaced(
                connection, from: found.info, in: ImageStore(pool: found.pool), renews: isClosed)
        }
        return Set(await gateway.answer(self, about: found.identity) + (isDisplaced ? [Self.displaced] : [])).sorted()
    }
}
