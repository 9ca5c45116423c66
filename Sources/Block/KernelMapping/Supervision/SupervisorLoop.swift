import Dispatch
import Glibc
import Synchronization

/// Keeps all devices of this host connected: reconnects them when their gateway has returned, and adjusts their sizes
/// to those of their images. There is one for each host. It stores no state, so the next one can continue at any time.
package final class SupervisorLoop: Sendable {
    private let log: @Sendable (String) -> Void
    private let table = DeviceTable()
    /// The waiting threads, by device.
    private let wakeups = Mutex<[UInt32: Wakeup]>([:])

    /// Only one thread waits at a time.
    private final class Wakeup: Sendable {
        private let semaphore = DispatchSemaphore(value: 0)
        func signal() { semaphore.signal() }
        /// False on timeout.
        func wait(milliseconds: Int) -> Bool {
            semaphore.wait(timeout: .now() + .milliseconds(milliseconds)) == .success
        }
    }

    /// `log` receives messages for the administrator.
    package init(log: @escaping @Sendable (String) -> Void) { self.log = log }

    /// Runs until the process ends. Throws when the kernel has no driver.
    package func run() throws(MappingError) -> Never {
        let events = try Self.waitForDriver()
        try events.listen()
        while true {
            for device in table.devices() { startSupervising(device) }
            // This also returns periodically without a device, so that newly mapped devices are found.
            let ended = events.waitForDisconnectedDevices()
            wakeups.withLock { bells in
                for (number, bell) in bells where ended?.contains(number) ?? true { bell.signal() }
            }
        }
    }

    /// While a device hangs, the kernel does not even reply to a lookup of the driver.
    private static func waitForDriver() throws(MappingError) -> KernelDriver {
        while true {
            do throws(MappingError) {
                return try KernelDriver(milliseconds: Int32(MappingLimits.sizePollMilliseconds))
            } catch  where error.errno == ETIMEDOUT {
                continue
            }
        }
    }

    /// Starts a thread for the device. With a thread per device, a device that waits for its cluster does not delay
    /// other devices.
    private func startSupervising(_ device: MappedDevice) {
        let bell: Wakeup? = wakeups.withLock { bells in
            guard bells[device.number] == nil else { return nil }
            let bell = Wakeup()
            bells[device.number] = bell
            return bell
        }
        guard let bell else { return }
        DispatchQueue(label: device.path).async { [self] in
            supervise(device, bell)
            wakeups.withLock { $0[device.number] = nil }
        }
    }

    /// Executes the steps of `DeviceSupervisor` while the device belongs to this image.
    private func supervise(_ device: MappedDevice, _ bell: Wakeup) {
        var supervisor = DeviceSupervisor(size: device.size)
        var line: GatewayConnection?
        var lastFailure = ""
        while table.current(device) != nil {
            do throws(MappingError) {
                switch supervisor.next {
                case .wait(let milliseconds):
                    supervisor.handle(bell.wait(milliseconds: milliseconds) ? .connectionEnded : .waited)
                    continue
                case .connect:
                    supervisor.handle(.connected(size: try DeviceMapper().attach(device)))
                    if !lastFailure.isEmpty { log("\(device.path) is served again") }
                    lastFailure = ""
                case .measure:
                    let facts: ExportProperties
                    if let line {
                        facts = try line.request(.describe, for: device)
                    } else {
                        (line, facts) = try device.backend.gateways.tryInOrder { gateway throws(MappingError) in
                            (gateway, try gateway.request(.describe, for: device))
                        }
                    }
                    if facts.isDisplaced, DeviceMapper.renewIfClosed(device) {
                        log("\(device.path) was displaced, and may write again because all its users have closed it")
                    }
                    supervisor.handle(.measured(size: facts.size))
                case .resize:
                    let size = try DeviceMapper.resizeToImage(device)
                    supervisor.handle(.resized)
                    log("\(device.path) was resized to \(size) bytes, the size of its image")
                }
            } catch {
                line = nil
                supervisor.handle(.failed)
                if lastFailure != error.description { log("\(device.path) waits: \(error)") }
                lastFailure = error.description
            }
        }
    }
}
