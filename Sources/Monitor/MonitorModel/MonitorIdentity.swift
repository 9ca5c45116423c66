import ClusterMap

/// The name and the address of a monitor.
public struct MonitorIdentity: Hashable, Sendable {
    /// Its name among the monitors.
    public var name: String
    /// Where it listens.
    public var endpoint: Endpoint

    public init(name: String, endpoint: Endpoint) {
        self.name = name
        self.endpoint = endpoint
    }
}
