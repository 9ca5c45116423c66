import Wire

/// One connection of a block device. A device uses one connection at a time, and never returns to an earlier one.
package struct DeviceConnection: Hashable, Sendable, WireRecord {
    /// A random number that the device got when it was mapped.
    package var device: UInt64
    /// Each connection of the device has a higher number than those before it.
    package var number: UInt64

    package init(device: UInt64, number: UInt64) { (self.device, self.number) = (device, number) }

    /// True if the same device has used that connection before this one.
    package func replaces(_ other: DeviceConnection?) -> Bool {
        other.map { $0.device == device && $0.number < number } ?? false
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("connection of a device")
        device = try fields.next(\.device)
        number = try fields.next(\.number)
    }
}

/// The latest devices that have written to an image, the oldest first.
package struct DeviceHistory: Hashable, Sendable, WireRecord {
    private var devices: [UInt64] = []

    package init() {}

    package func contains(_ device: UInt64) -> Bool { devices.contains(device) }

    package mutating func add(_ device: UInt64) {
        if !contains(device) { devices = devices.suffix(OwnershipLimits.maxDevices - 1) + [device] }
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("devices of an image")
        devices = try fields.next(\.devices, atMost: OwnershipLimits.maxDevices)
    }
}
