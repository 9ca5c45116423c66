import KernelMapping
import Testing

@Suite struct DeviceSupervisorTests {
    @Test func newSupervisorOffersConnection() {
        var supervisor = DeviceSupervisor(size: 100)
        #expect(supervisor.next == .connect)
        supervisor.handle(.connected(size: 100))
        #expect(supervisor.next == .wait(milliseconds: 1000))
        supervisor.handle(.waited)
        #expect(supervisor.next == .measure)
    }

    @Test func deviceIsResizedAfterConnecting() {
        var supervisor = DeviceSupervisor(size: 100)
        supervisor.handle(.connected(size: 200))
        #expect(supervisor.next == .resize(200))
        supervisor.handle(.resized)
        supervisor.handle(.waited)
        supervisor.handle(.measured(size: 300))
        #expect(supervisor.next == .resize(300))
        supervisor.handle(.connectionEnded)
        #expect(supervisor.next == .connect)
        supervisor.handle(.connected(size: 300))
        #expect(supervisor.next == .resize(300))
    }

    @Test func reconnectsBackOffExponentially() {
        var supervisor = DeviceSupervisor(size: 100)
        supervisor.handle(.connected(size: 100))
        supervisor.handle(.connectionEnded)
        var pauses: [Int] = []
        for _ in 0..<6 {
            #expect(supervisor.next == .connect)
            supervisor.handle(.failed)
            guard case .wait(let pause) = supervisor.next else {
                Issue.record("\(supervisor.next)")
                return
            }
            pauses.append(pause)
            supervisor.handle(.waited)
        }
        #expect(pauses == [100, 200, 400, 800, 1000, 1000])
    }

    /// Kernel events can be lost, so a gateway that does not answer is also a reason to offer a connection.
    @Test func silentGatewayCausesReconnect() {
        var supervisor = DeviceSupervisor(size: 100)
        supervisor.handle(.connected(size: 100))
        supervisor.handle(.waited)
        supervisor.handle(.failed)
        supervisor.handle(.waited)
        #expect(supervisor.next == .connect)
    }

    /// Hung requests block a resize, so retrying without a pause is useless.
    @Test func failedResizeIsRetriedAfterPause() {
        var supervisor = DeviceSupervisor(size: 100)
        supervisor.handle(.connected(size: 200))
        supervisor.handle(.failed)
        #expect(supervisor.next == .wait(milliseconds: 1000))
        supervisor.handle(.waited)
        #expect(supervisor.next == .connect)
        supervisor.handle(.connected(size: 200))
        #expect(supervisor.next == .resize(200))
    }

    /// After any sequence of events, the device ends up connected and as large as its image.
    @Test(arguments: 1...200) func supervisorConvergesAfterRandomEvents(seed: UInt64) {
        var random = seed &* 0x9e37_79b9_7f4a_7c15
        func draw(_ bound: UInt64) -> UInt64 {
            random ^= random << 13
            random ^= random >> 7
            random ^= random << 17
            return random % bound
        }
        var image: UInt64 = 100
        var device: UInt64 = 100
        var isConnected = false
        var supervisor = DeviceSupervisor(size: device)
        for step in 0..<200 {
            let isQuiet = step >= 150
            if !isQuiet, draw(8) == 0 { image = 100 * (1 + draw(5)) }
            if !isQuiet, draw(8) == 0 {
                isConnected = false
                supervisor.handle(.connectionEnded)
            }
            let works = isQuiet || draw(3) > 0
            switch supervisor.next {
            case .wait: supervisor.handle(.waited)
            case _ where !works: supervisor.handle(.failed)
            case .connect:
                isConnected = true
                supervisor.handle(.connected(size: image))
            case .measure: supervisor.handle(.measured(size: image))
            case .resize(let size):
                #expect(isConnected, "seed \(seed): resized without a connection")
                device = size
                supervisor.handle(.resized)
            }
        }
        #expect(isConnected && device == image, "seed \(seed)")
    }
}
