@preconcurrency import Glibc
import Wire

/// `bench growth WHAT SIZE`: the processor time that one OSD needs for one event, in microseconds, in a cluster of
/// 1,000 times SIZE OSDs with 20 copies of PGs each. `tools/bench growth` compares sizes.
enum GrowthBench {
    /// Each begins with a serving OSD.
    private static var parts: [String: (LargeClusterOSD) -> Double] {
        [
            "quiet-epoch": { osd in mean(of: 200, prepare: osd.snapshotEpoch, osd.take) },
            "moving-epoch": { osd in
                var number = 0
                func next() -> Bytes {
                    number += 1
                    return osd.movingEpoch(number)
                }
                return mean(of: 200, prepare: next, osd.take)
            },
            "heartbeat": { osd in mean(of: 1000, prepare: {}, osd.exchangeHeartbeats) },
            "tick": { osd in mean(of: 1000, prepare: {}, osd.tick) },
        ]
    }

    static func run(_ arguments: [String]) {
        guard arguments.count == 2, let size = Int(arguments[1]), (1...16).contains(size) else {
            Bench.fail("growth takes what to measure and a size from 1 to 16")
        }
        do {
            if let part = StoreGrowth.parts[arguments[0]] {
                let store = try StoreGrowth()
                print(Bench.decimal(try part(store, size)))
                return try store.end()
            }
            let osd = try LargeClusterOSD(osds: 1000 * size, groups: UInt32(6553 * size))
            let start = seconds { osd.start() }
            guard osd.primaryPGs.all > 0, osd.primaryPGs.all == osd.primaryPGs.serving else {
                Bench.fail("of \(osd.primaryPGs.all) groups \(osd.primaryPGs.serving) serve")
            }
            let microseconds: Double
            if arguments[0] == "start" {
                microseconds = start * 1e6
            } else if let part = parts[arguments[0]] {
                microseconds = part(osd) * 1e6
            } else {
                let known = Array(parts.keys) + Array(StoreGrowth.parts.keys)
                Bench.fail("growth knows start, \(known.sorted().joined(separator: ", "))")
            }
            print(Bench.decimal(microseconds))
        } catch {
            Bench.fail("growth: \(error)")
        }
    }

    /// The average time of several runs in seconds, without their preparation.
    private static func mean<Given>(of count: Int, prepare: () -> Given, _ body: (Given) -> Void) -> Double {
        (0..<count).reduce(0) { sum, _ in
            let given = prepare()
            return sum + seconds { body(given) }
        } / Double(count)
    }

    /// Processor time, because other programs use the machine, too.
    static func seconds(_ body: () throws -> Void) rethrows -> Double {
        func now() -> Double {
            var time = timespec()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
            return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
        }
        let began = now()
        try body()
        return now() - began
    }
}
