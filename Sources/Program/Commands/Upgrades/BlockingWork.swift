import Dispatch

/// Runs a blocking function, which may take minutes, without blocking other tasks.
package func runBlocking<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { (continuation: CheckedContinuation<Value, Never>) in
        DispatchQueue.global().async { continuation.resume(returning: body()) }
    }
}
