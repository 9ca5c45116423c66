import Synchronization

/// The memory of a gateway's connections and requests, in both directions.
///
/// One share covers the minimum for each connection and request, including a small buffer. The other share is for large
/// buffers, which only speed up transfers, and for long documents. So stalled clients cannot block others until they
/// exhaust the first share.
package final class MemoryBudget: Sendable {
    /// A memory reservation, released when this object is freed.
    package final class Lease: Sendable {
        /// The reserved bytes.
        package let size: Int
        private let budget: MemoryBudget
        private let charge: Amounts

        fileprivate init(_ budget: MemoryBudget, size: Int, _ charge: Amounts) {
            (self.budget, self.size, self.charge) = (budget, size, charge)
        }

        /// True for the small buffer that every request has.
        package var isSmall: Bool { size <= S3Limits.smallBuffer }

        deinit { if charge.clients + charge.buffers > 0 { budget.release(charge) } }
    }

    fileprivate struct Amounts {
        var clients = 0
        var buffers = 0
    }

    private struct State {
        /// `buffers` is negative while responses exceed their share.
        var free: Amounts
        /// The tasks that wait for memory, in order of arrival.
        var waiting: [(number: UInt64, count: Int, continuation: CheckedContinuation<Bool, Never>)] = []
        var lastNumber: UInt64 = 0
    }

    private let state: Mutex<State>
    private let size: Amounts

    package init(clients: Int = S3Limits.memoryOfClients, buffers: Int = S3Limits.memoryOfBuffers) {
        size = Amounts(clients: clients, buffers: buffers)
        state = Mutex(State(free: size))
    }

    package static let slowDown = S3Error(.slowDown, "Please reduce your request rate.")

    /// Bytes that are leased.
    package var used: Int { state.withLock { size.clients + size.buffers - $0.free.clients - $0.free.buffers } }

    // MARK: Connections and requests

    /// Leases memory for a connection or a request; nil if their share is exhausted.
    package func admit(_ count: Int) -> Lease? {
        let isFree = state.withLock { state in
            guard state.free.clients >= count, state.free.buffers > -size.buffers / 4 else { return false }
            state.free.clients -= count
            return true
        }
        return isFree ? Lease(self, size: count, Amounts(clients: count)) : nil
    }

    /// True if idle connections should be closed to free memory.
    package var isUnderPressure: Bool { state.withLock { $0.free.clients < size.clients / 8 } }

    // MARK: Buffers

    /// A buffer that may be held while waiting for a client. Buffers shrink as memory runs out, down to the small size.
    /// They leave a quarter of their share for documents.
    package func buffer(upTo wanted: Int) -> Lease {
        let count = state.withLock { state in
            let fair = state.waiting.isEmpty ? (state.free.buffers - size.buffers / 4) / 32 : 0
            let count = wanted <= fair ? wanted : fair - fair % S3Limits.smallBuffer
            guard count > S3Limits.smallBuffer else { return 0 }
            state.free.buffers -= count
            return count
        }
        return Lease(self, size: max(count, min(wanted, S3Limits.smallBuffer)), Amounts(buffers: count))
    }

    /// Accounts for a response that is already in memory.
    package func take(_ count: Int) -> Lease {
        let charged = max(0, count - S3Limits.smallBuffer)
        state.withLock { $0.free.buffers -= charged }
        return Lease(self, size: count, Amounts(buffers: charged))
    }

    /// Leases memory for an XML document, waiting until it is free. Throws SlowDown on timeout.
    func leaseForDocument(_ wanted: Int) async throws(S3Error) -> Lease {
        let count = min(wanted, size.buffers)
        guard await acquire(of: count) else { throw Self.slowDown }
        return Lease(self, size: wanted, Amounts(buffers: count))
    }

    /// Waits for `count` bytes. Returns false on timeout.
    private func acquire(of count: Int) async -> Bool {
        let number = state.withLock { state in
            state.lastNumber += 1
            return state.lastNumber
        }
        let timeout = Task {
            do { try await Task.sleep(for: S3Limits.memoryTimeout) } catch { return }
            cancelWait(number)
        }
        defer { timeout.cancel() }
        return await withCheckedContinuation { continuation in
            state.withLock { $0.waiting.append((number, count, continuation)) }
            release(Amounts())
        }
    }

    private func cancelWait(_ number: UInt64) {
        let given = state.withLock { state -> CheckedContinuation<Bool, Never>? in
            guard let index = state.waiting.firstIndex(where: { $0.number == number }) else { return nil }
            return state.waiting.remove(at: index).continuation
        }
        given?.resume(returning: false)
        // The next waiter may need less.
        release(Amounts())
    }

    /// Gives free memory to the waiters. A waiter that needs more than is free does not block the others.
    private func release(_ amounts: Amounts) {
        let next = state.withLock { state -> [CheckedContinuation<Bool, Never>] in
            state.free.clients += amounts.clients
            var free = state.free.buffers + amounts.buffers
            var next: [CheckedContinuation<Bool, Never>] = []
            state.waiting.removeAll { waiter in
                guard waiter.count <= free else { return false }
                free -= waiter.count
                next.append(waiter.continuation)
                return true
            }
            state.free.buffers = free
            return next
        }
        for continuation in next { continuation.resume(returning: true) }
    }
}
