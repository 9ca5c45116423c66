import Dispatch

/// Runs a function that blocks its thread, perhaps for minutes, while other tasks continue.
func waiting<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { (continuation: CheckedContinuation<Value, Never>) in
        DispatchQueue.global().async { continuation.resume(returning: body()) }
    }
}
