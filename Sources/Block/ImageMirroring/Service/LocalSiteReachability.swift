/// The latest period in which a service has had regular replies from its own site. Times are in seconds.
///
/// A service that is suspended or cut off hears nothing from the other site either. That is no fault of the other site.
struct LocalSiteReachability {
    private var (first, last): (UInt64, UInt64) = (0, 0)

    mutating func recordReply(at time: UInt64) {
        if time < last || time - last >= MirrorLimits.interruptionSeconds { first = time }
        last = time
    }

    /// How much of the period came after `time`.
    func seconds(after time: UInt64) -> UInt64 { last - min(last, max(first, time)) }
}
