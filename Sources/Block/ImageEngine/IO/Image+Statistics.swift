import Protocol
import Wire

extension Image {
    /// Handles a notification that requests the statistics.
    public func statisticsWanted(notification number: UInt64) {
        guard !tracker.watch.isClosing else { return }
        var statistics = statistics
        statistics.snapshot = snapshot?.id
        acknowledge(number, statistics.encoded)
    }
}
