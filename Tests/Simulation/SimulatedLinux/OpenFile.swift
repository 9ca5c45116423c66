import CSystemCalls
import Glibc
import Simulation

/// What a descriptor refers to. Calls return the negative errno if they fail.
class OpenFile {
    static let (readable, writable, failed, hungUp, peerHasClosed): (UInt32, UInt32, UInt32, UInt32, UInt32) =
        (0x1, 0x4, 0x8, 0x10, 0x2000)

    var descriptors = 0
    var watchers: [EpollFile] = []

    /// The events of epoll that hold now.
    var readiness: UInt32 { 0 }
    func read(into memory: UnsafeMutableRawBufferPointer) -> Int { -Int(EINVAL) }
    func write(_ pieces: UnsafeBufferPointer<iovec>) -> Int { -Int(EINVAL) }
    /// Its last descriptor is gone.
    func release(isPowerCut: Bool) {}

    final func notifyWatchers() { for watcher in watchers { watcher.wakeIfReady(self) } }
}

/// A file with a fixed text.
final class TextFile: OpenFile {
    private var rest: [UInt8]

    init(_ text: String) { rest = Array(text.utf8) }

    override func read(into memory: UnsafeMutableRawBufferPointer) -> Int {
        let count = min(memory.count, rest.count)
        memory.copyBytes(from: rest.prefix(count))
        rest.removeFirst(count)
        return count
    }
}

/// An `eventfd` or a `timerfd`.
final class CounterFile: OpenFile {
    private var isSignalled = false
    private var timers = 0

    override var readiness: UInt32 { isSignalled ? Self.readable : 0 }

    override func read(into memory: UnsafeMutableRawBufferPointer) -> Int {
        guard isSignalled else { return -Int(EAGAIN) }
        isSignalled = false
        memory.storeBytes(of: 1, as: UInt64.self)
        return 8
    }

    override func write(_ pieces: UnsafeBufferPointer<iovec>) -> Int {
        signal()
        return 8
    }

    /// Replaces the earlier timer.
    func setTimer(microseconds: UInt64, on events: EventQueue) {
        (timers, isSignalled) = (timers + 1, false)
        events.after(microseconds) { [self, number = timers] in if number == timers { signal() } }
    }

    private func signal() {
        isSignalled = true
        notifyWatchers()
    }
}

/// Level-triggered.
final class EpollFile: OpenFile {
    private struct Interest {
        var descriptor: Int32
        var file: OpenFile
        var event: epoll_event

        var readyEvents: UInt32 { file.readiness & (event.events | failed | hungUp) }
    }

    private var interests: [Interest] = []
    /// Set while a thread waits.
    var wake: (() -> Void)?

    /// Without an event, it removes the descriptor.
    func watch(_ descriptor: Int32, _ file: OpenFile, for event: epoll_event?) {
        interests.removeAll { $0.descriptor == descriptor }
        file.watchers.removeAll { $0 === self }
        if let event { interests.append(Interest(descriptor: descriptor, file: file, event: event)) }
        if interests.contains(where: { $0.file === file }) { file.watchers.append(self) }
    }

    func collect(into events: UnsafeMutableBufferPointer<epoll_event>) -> Int {
        var count = 0
        for interest in interests where count < events.count {
            let ready = interest.readyEvents
            guard ready != 0 else { continue }
            events[count] = epoll_event(events: ready, data: interest.event.data)
            count += 1
        }
        return count
    }

    func wakeIfReady(_ file: OpenFile) {
        guard wake != nil, interests.contains(where: { $0.file === file && $0.readyEvents != 0 }) else { return }
        wake.take()?()
    }
}
