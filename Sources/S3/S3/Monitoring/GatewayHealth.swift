import Protocol
import RADOS
import S3Format
import Synchronization
import Wire

/// What a gateway has found wrong with itself, and with the rules of buckets.
package final class GatewayHealth: Sendable {
    fileprivate enum Subject { case clock, masterKeys }

    private let own = Mutex<[Subject: [String]]>([:])
    private let rules = Mutex<[Name: String]>([:])

    /// Why it cannot serve correctly.
    package var faults: [String] { own.withLock { $0.values.joined().sorted() } }
    package var invalidRules: [String] { rules.withLock { $0.map { "bucket '\($0)': \($1)" }.sorted() } }
    fileprivate var faultyBuckets: [Name] { rules.withLock { Array($0.keys) } }

    /// Returns the new ones.
    fileprivate func set(_ faults: [String], of subject: Subject) -> Set<String> {
        Set(faults).subtracting(own.withLock { $0.updateValue(faults, forKey: subject) } ?? [])
    }

    func setInvalidRules(_ faults: [String], of bucket: Name) {
        rules.withLock { if faults.isEmpty || $0.count < S3Limits.reportedBuckets { $0[bucket] = faults.first } }
    }
}

extension S3Store {
    /// Keeps `health` current until the task is cancelled.
    package func keepChecking(among jobs: PeriodicJobs) async {
        async let clock: Void = jobs.run("clock", every: S3Limits.checkPeriod) { try await checkClock() }
        async let keys: Void = jobs.run("master keys", every: S3Limits.checkPeriod) { try await checkMasterKeys() }
        // After the first run, the sweep finds new faults.
        var isFirst = true
        await jobs.run("bucket rules", every: S3Limits.checkPeriod) {
            try await checkRules(ofAllBuckets: isFirst)
            isFirst = false
        }
        _ = await (clock, keys)
    }

    /// Compares the clock with that of an OSD, which would refuse changes with a wrong time.
    package func checkClock() async throws(S3Error) {
        let call = ClassCall(IndexShardRequest.className, IndexShardRequest.clockMethod, input: .empty, changes: false)
        let before = now().milliseconds
        let output = try await perform(
            [.call(call)], on: Self.announcements, unless: [Errno.notSupported], "asking for the time")
        guard let theirs = output.flatMap({ UInt64(String($0[0])) }) else { return }
        let isAhead = before > theirs + IndexShardRequest.clockSkew
        let isBehind = now().milliseconds + IndexShardRequest.lifetime < theirs
        let fault = "its clock is \(isAhead ? "ahead of" : "behind") an OSD's, so changes fail: synchronize the clocks"
        health.set(isAhead || isBehind ? [fault] : [], of: .clock).forEach(report)
    }

    package func checkMasterKeys() async throws(S3Error) {
        health.set(try await masterKeyFaults(), of: .masterKeys).forEach(report)
    }

    /// Checks the buckets whose rules were invalid, or all.
    package func checkRules(ofAllBuckets isAll: Bool) async throws(S3Error) {
        for name in isAll ? try await bucketNames() : health.faultyBuckets where !Task.isCancelled {
            var found: [String] = []
            if let bucket = try await findBucket(name) { found = try await faults(of: bucket.settings) }
            health.setInvalidRules(found, of: name)
        }
    }

    /// Why rules do not do what they say.
    func faults(of settings: BucketSettings) async throws(S3Error) -> [String] {
        for name in settings.policy?.users.sorted() ?? [] {
            if name.utf8.count <= S3FormatLimits.text, try await user(name) != nil { continue }
            return settings.faults + ["Invalid principal in policy: there is no user '\(name)'"]
        }
        return settings.faults
    }
}
