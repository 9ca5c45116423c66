import RBD
import Testing

@Suite struct ReadWindowTests {
    /// Reads over a link with one queue for a minute. Returns the busy share of the time, and the longest late delay.
    private func run(bytesPerSecond: Double, roundTrip: Double) -> (busy: Double, delay: Double) {
        var (window, inFlight) = (ReadWindow(bytesPerSecond: 0), [(bytes: UInt64, start: Double, end: Double)]())
        var (now, linkFree, sent, delay) = (0.0, 0.0, 0.0, 0.0)
        while now < 60 {
            while inFlight.reduce(0, { $0 + $1.bytes }) < window.bytes {
                linkFree = max(linkFree, now + roundTrip) + Double(window.requestBytes) / bytesPerSecond
                inFlight.append((window.requestBytes, now, linkFree))
            }
            let read = inFlight.removeFirst()
            (now, sent) = (read.end, sent + Double(read.bytes))
            delay = max(delay, now - read.start - roundTrip)
            window.ended(read.bytes, after: now - read.start)
        }
        return (sent / bytesPerSecond / now, delay)
    }

    @Test(arguments: [1.25e6, 12.5e6, 50e6], [0.001, 0.1, 0.6])
    func windowSaturatesLinkWithShortQueue(bytesPerSecond: Double, roundTrip: Double) {
        let (busy, delay) = run(bytesPerSecond: bytesPerSecond, roundTrip: roundTrip)
        #expect(busy > 0.8 && delay < 2)
    }

    @Test func rateLimitBoundsTheWindow() {
        var window = ReadWindow(bytesPerSecond: 2 << 20)
        for _ in 0..<100 { window.ended(window.requestBytes, after: 0) }
        #expect(window.bytes == 1 << 20)
    }
}
