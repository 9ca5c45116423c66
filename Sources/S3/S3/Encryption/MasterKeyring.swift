import SecureTransport
import Synchronization
import Wire

/// A gateway's master keys, and what it has learnt about them.
package final class MasterKeyring: Sendable {
    /// A number, with the gateway's key for it.
    struct Key: Hashable, Sendable {
        var number: UInt32
        var secret: Bytes?

        /// Tells keys apart, and reveals nothing of them.
        var checkValue: Bytes? { secret.map { Digest.hmac(Bytes("check value"), key: $0) } }
    }

    /// How a key fares with the stored objects that have its number.
    enum Trial: Sendable { case opens, fails, unused }

    private struct State {
        var keys: MasterKeys?
        var trials: [Key: Trial] = [:]
        /// The uptime in milliseconds from which each search may be repeated.
        var repeatTimes: [Key: UInt64] = [:]
        var used: Set<UInt32> = []
        var verified: Set<Key> = []
    }

    private let state = Mutex(State())
    let trialsInFlight = SingleFlight<Key, Trial>()

    var keys: MasterKeys? { state.withLock { $0.keys } }

    package func load(_ keys: MasterKeys?) { state.withLock { $0 = State(keys: keys) } }

    func trial(of key: Key) -> Trial? { state.withLock { $0.trials[key] } }
    func setTrial(_ trial: Trial?, of key: Key) { state.withLock { $0.trials[key] = trial } }

    func setRepeatTime(_ time: UInt64, of key: Key) { state.withLock { $0.repeatTimes[key] = time } }

    func expireTrial(of key: Key, at now: UInt64) {
        state.withLock { if $0.repeatTimes[key] ?? 0 <= now { $0.trials[key] = nil } }
    }

    /// Some object needs this number, or soon will.
    func noteUse(of number: UInt32) {
        state.withLock { state in
            state.used.insert(number)
            state.trials = state.trials.filter { $0.key.number != number || $0.value != .unused }
        }
    }

    var usedNumbers: Set<UInt32> { state.withLock { $0.used } }

    func isVerified(_ key: Key) -> Bool { state.withLock { $0.verified.contains(key) } }

    func setVerified(_ isVerified: Bool, _ key: Key) {
        state.withLock { if isVerified { $0.verified.insert(key) } else { $0.verified.remove(key) } }
    }
}
