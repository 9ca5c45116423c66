import CSupport

/// Work that runs after all descriptors have been read, such as the end of a turn, without scheduling a task on the
/// event loop.
public final class DirectTask {
    private let body: () -> Void

    /// A task that calls `body`.
    public init(_ body: @escaping () -> Void) { self.body = body }

    /// Schedules one call of `body` for when everything that has arrived is read. Returns false if the calling thread
    /// is not reading: then nothing is scheduled, and the caller has to use the event loop.
    public func schedule() -> Bool {
        let task = Unmanaged.passRetained(self)
        let isTaken = nacre_after_reading(
            { task in
                guard let task else { return }
                Unmanaged<DirectTask>.fromOpaque(task).takeRetainedValue().body()
            }, task.toOpaque())
        if isTaken == 0 { task.release() }
        return isTaken != 0
    }

    /// Call this after queuing an urgent task on the calling thread's event loop. Input can be read outside the event
    /// loop. Without this call, the loop would then poll for more input before it runs its tasks.
    public static func eventLoopHasTask() { nacre_event_loop_has_task() }
}
