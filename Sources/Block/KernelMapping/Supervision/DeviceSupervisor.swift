/// Keeps one kernel device connected and at the right size: decides the next step from the results of earlier ones.
///
/// The kernel reports when a connection ends, but not whether one ended while no process was listening. So a supervisor
/// begins by offering a connection, which the kernel ignores if it needs none.
package struct DeviceSupervisor: Sendable {
    /// The next step; an event reports its result.
    package enum Action: Hashable, Sendable {
        /// Open the export and offer the connection to the kernel: `connected` or `failed`.
        case connect
        /// Ask the gateway how large the export is: `measured` or `failed`.
        case measure
        /// Give the device this size: `resized` or `failed`.
        case resize(UInt64)
        /// Wait for events from the kernel, at most this long: `waited` or `connectionEnded`.
        case wait(milliseconds: Int)
    }

    package enum Event: Hashable, Sendable {
        /// The kernel has lost a connection.
        case connectionEnded
        /// The kernel was given a connection to an export of this size.
        case connected(size: UInt64)
        /// The export has this size.
        case measured(size: UInt64)
        /// The device has the new size.
        case resized
        /// The step failed.
        case failed
        /// The time has passed.
        case waited
    }

    private var needsConnection = true
    private var deviceSize: UInt64
    private var exportSize: UInt64
    private var hasToWait = false
    private var pause = MappingLimits.retryMilliseconds.first

    /// Starts with the device's current size.
    package init(size: UInt64) {
        deviceSize = size
        exportSize = size
    }

    /// What to do next.
    package var next: Action {
        if hasToWait { return .wait(milliseconds: needsConnection ? pause : MappingLimits.sizePollMilliseconds) }
        if needsConnection { return .connect }
        // Resize only after connecting: a resize waits for requests in flight, and these need a connection.
        return exportSize == deviceSize ? .measure : .resize(exportSize)
    }

    /// Handles an event.
    package mutating func handle(_ event: Event) {
        switch event {
        case .connectionEnded:
            needsConnection = true
            hasToWait = false
            pause = MappingLimits.retryMilliseconds.first
        case .connected(let size):
            needsConnection = false
            pause = MappingLimits.retryMilliseconds.first
            exportSize = size
            hasToWait = size == deviceSize
        case .measured(let size):
            exportSize = size
            hasToWait = size == deviceSize
        case .resized:
            deviceSize = exportSize
            hasToWait = true
        case .failed:
            // The device keeps working even if it cannot be resized yet.
            let isServed = !needsConnection && exportSize != deviceSize
            pause =
                needsConnection
                ? min(pause * 2, MappingLimits.retryMilliseconds.longest) : MappingLimits.retryMilliseconds.first
            if isServed { pause = MappingLimits.retryMilliseconds.longest }
            // Reconnect in case the kernel's event was lost.
            needsConnection = true
            hasToWait = true
        case .waited: hasToWait = false
        }
    }
}
