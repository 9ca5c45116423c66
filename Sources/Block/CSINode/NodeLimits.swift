/// All limits of the node service. The kubelet allows two minutes for a call.
enum NodeLimits {
    /// The kernel reads one page of mount options, and silently cuts off the rest.
    static let mountOptionBytes = 4000
    /// PATH_MAX, without the final zero.
    static let pathBytes = 4095
    /// How long statistics wait for the gateway, and for the file system.
    static let statisticsTimeout = Duration.seconds(5)
    /// How long unstaging waits for the gateway.
    static let gatewayTimeout = Duration.seconds(30)
    /// How long a device may take to follow the size of its image.
    static let resizeTimeout = Duration.seconds(60)
    /// How long a call waits for brief users of a device or a mount, such as udev.
    static let busyTimeout = Duration.seconds(10)
    /// How often a call that takes long asks whether its device waits for space.
    static let spaceInterval = Duration.seconds(1)
    static let processScanInterval = Duration.seconds(5)
    static let pollInterval = Duration.milliseconds(100)
}
