/// All limits for the mapping of images to kernel devices.
package enum MappingLimits {
    /// Longest text with which a gateway may describe an export: the protocol's limit.
    static let exportTextBytes = 4096
    /// Length of an identifier with the names of an export and its gateways: the kernel shows at most one page of it.
    static let identifierBytes = 3800
    /// Highest number of a device.
    static let maxDeviceNumber = 32_767

    /// The timeout for a reply from the kernel. `unmap` must return within 10 s.
    static let kernelTimeoutMilliseconds: Int32 = 7000
    /// The timeout for a reply from a gateway, which may be waiting for its cluster.
    static let gatewayTimeoutMilliseconds = 30_000
    /// The timeout for a gateway's reply if there are other gateways to try.
    static let failoverMilliseconds = 5000
    /// The timeout for a gateway to resolve a name. `unmap` must not hang when a gateway does.
    static let nameLookupMilliseconds = 2000
    /// The maximum number of gateways for a device.
    static let maxGateways = 8
    /// After this much silence, the kernel probes the host of a gateway.
    static let keepAliveIdleSeconds: Int32 = 10
    /// The kernel drops a connection that accepts no bytes, or answers no probes, for this long. The connection is then
    /// replaced.
    static let sendTimeoutMilliseconds = 60_000
    /// How often to check the size of an export, because NBD cannot announce a change.
    static let sizePollMilliseconds = 1000
    /// Pauses between attempts to reconnect: the first, and the longest.
    static let retryMilliseconds = (first: 50, longest: 1000)
    /// How often the kernel checks for requests whose connection was replaced, to send them again.
    static let resendMilliseconds = 10_000
    /// How long requests wait by default for a gateway that is absent: a day.
    package static let reattachSeconds: UInt64 = 86_400

    /// Longest map file, in bytes.
    package static let mapFileBytes = 1 << 20
}
