import CUring
import Glibc
import Testing

struct RingTests {
    /// Older kernels reject submissions while the completion queue is full. The submit call must drain it, because the
    /// owner does not reap until that call returns.
    @Test func submitSucceedsWhenCompletionQueueIsFull() throws {
        let events = nacre_eventfd()
        defer { close(events) }
        var error: Int32 = 0
        guard let ring = nacre_ring_create(8, events, &error) else {
            return #expect([EPERM, ENOSYS].contains(error), "no ring: \(error)")
        }
        defer { nacre_ring_destroy(ring) }
        let file = open("/dev/zero", O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        nacre_ring_be_busy_from(ring, 1)
        let bytes = UnsafeMutableRawPointer.allocate(byteCount: 4096, alignment: 4096)
        defer { bytes.deallocate() }
        for tag in 0..<100 as Range<UInt64> {
            #expect(nacre_ring_read(ring, file, bytes, 4096, 0, tag) == 0)
            // Some reads are submitted explicitly, and some when the submission queue is full.
            if tag % 3 == 0 { #expect(nacre_ring_submit(ring) == 0) }
        }
        #expect(nacre_ring_submit(ring) == 0)
        var found: [UInt64: Int64] = [:]
        var completions = [nacre_completion](repeating: nacre_completion(), count: 7)
        while found.count < 100 {
            var descriptor = pollfd(fd: events, events: Int16(POLLIN), revents: 0)
            #expect(poll(&descriptor, 1, 20_000) == 1)
            var count: UInt64 = 0
            #expect(read(events, &count, 8) == 8)
            while true {
                let reaped = Int(nacre_ring_reap(ring, &completions, 7))
                for completion in completions[..<reaped] { found[completion.tag] = completion.result }
                if reaped < 7 { break }
            }
        }
        #expect(found.values.allSatisfy { $0 == 4096 } && found.keys.max() == 99)
    }
}
