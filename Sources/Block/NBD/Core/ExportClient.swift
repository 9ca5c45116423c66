/// One connection of a client, as its export sees it. Confined to the export's event loop.
public final class ExportClient {
    /// The client's address or process, for display.
    public let name: String
    /// False if the client learns the size of the export only when it connects.
    public let tracksSize: Bool
    /// What keeps a restart from handing this connection over, such as `TLS`.
    public let handoverObstacle: String?
    /// True if the client's machine has not answered for `Limits.silenceSeconds`.
    public let isSilent: () -> Bool
    /// Closes the connection without further replies.
    public let disconnect: () -> Void

    public init(
        name: String, tracksSize: Bool = false, handoverObstacle: String? = nil,
        isSilent: @escaping () -> Bool = { false },
        disconnect: @escaping () -> Void = {}
    ) {
        (self.name, self.tracksSize, self.isSilent, self.disconnect) = (name, tracksSize, isSilent, disconnect)
        self.handoverObstacle = handoverObstacle
    }
}
