import Protocol
import Wire

/// How far a schedule is worked off, and who is at it.
///
/// All gateways look now and then, and one of them takes the run that is due. It says while it works that it lives: when it falls
/// silent, another does the run again. So no run is left out, and whatever a schedule has done must come to the same when it is done
/// twice. Of the runs that all have missed only the newest is made up for.
package struct RunRecord: Hashable, Sendable {
    /// Up to which moment everything is done, in seconds since 1970.
    package var done: UInt64
    /// The run that was begun after that, by its moment; 0 for none.
    package private(set) var moment: UInt64 = 0
    /// The client that is at it; 0 once it has given up.
    package private(set) var worker: UInt64 = 0
    /// When that was heard of last.
    package private(set) var heard: UInt64 = 0
    /// How often this run has failed, and the reason for the last failure. The reason may be from an earlier run.
    package private(set) var failures: UInt8 = 0
    package private(set) var problem = ""

    /// Nothing is due until the first moment after this.
    package init(done: UInt64) { self.done = done }

    /// The run that may be begun now, by its moment.
    package func due(_ schedule: Schedule, at now: UInt64) -> UInt64? {
        let last = schedule.last(until: now)
        // What is done further ahead was done by a clock that was wrong.
        guard last > done || done > now + schedule.interval else { return nil }
        // Clocks differ, so who was just heard of may be ahead.
        let silence = heard > now ? heard - now : now - heard
        if worker != 0 { return silence < ImageLimits.runSilenceSeconds ? nil : last }
        // A run that has failed is not tried again at once. The next one is not kept waiting for that.
        return moment == last && silence < pause ? nil : last
    }

    /// 1, 2, 4 … minutes after a failure, up to half an hour.
    private var pause: UInt64 { failures == 0 ? 0 : 60 << UInt64(min(failures - 1, 5)) }

    /// `worker` is at the run of this moment, now.
    package mutating func work(on moment: UInt64, by worker: UInt64, at now: UInt64) {
        if moment != self.moment { failures = 0 }
        (self.moment, self.worker, heard) = (moment, worker, now)
    }

    /// The run is over. With a reason why it is not complete it is begun again later.
    package mutating func end(at now: UInt64, failing reason: String?) {
        guard let reason else {
            self = RunRecord(done: moment)
            return
        }
        (worker, heard, problem) = (0, now, String(reason.prefix(ImageLimits.runProblem)))
        failures = failures == .max ? .max : failures + 1
    }

    // MARK: What is stored

    /// Earlier releases know the first number alone, and store nothing else.
    package var encoded: Bytes {
        .encoding { writer in
            writer.writeU64(done)
            guard moment != 0 else { return }
            writer.versioned(1) { w in
                w.writeU64(moment)
                w.writeU64(worker)
                w.writeU64(heard)
                w.writeU8(failures)
                w.writeString(problem)
            }
        }
    }

    package init(from reader: inout ByteReader) throws(WireError) {
        done = try reader.readU64()
        guard reader.remaining > 0 else { return }
        self = try reader.versioned("run of a schedule", supported: 1) { [done] r, _ throws(WireError) in
            var record = RunRecord(done: done)
            record.moment = try r.readU64()
            record.worker = try r.readU64()
            record.heard = try r.readU64()
            record.failures = try r.readU8()
            record.problem = try r.readString(atMost: ImageLimits.runProblem * 4)
            return record
        }
    }
}
