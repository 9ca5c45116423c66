import Messenger

/// The limits of the monitor client, in one place.
public enum MonitorClientLimits {
    /// How long one monitor may take to answer before the next one is tried.
    public static let attemptMilliseconds = 3_000
    /// How long to wait before the next monitor is tried in parallel, because the host may be gone without a sign.
    public static let parallelMilliseconds = 200
    /// The same for a monitor on this host, which cannot have disappeared. Concurrent answers from several local
    /// monitors are hard to distinguish: see `TicketGatekeeper.tryWithoutKey`.
    static let localMilliseconds = 1_000
    /// How much time the other monitors get to be found once one has reported that it has no quorum.
    static let quorumMilliseconds = 500
    /// A monitor that has sent nothing for this long is probed, and given up after the same time again.
    public static let probeMilliseconds = 2_000
    /// The pause after every monitor has failed once.
    public static let pauseMilliseconds = 1_000
    /// Seconds after which missing tickets are requested again.
    public static let ticketSeconds = 30
    /// Unanswered commands at a time.
    public static let commands = 1024

    static func check() {
        // Otherwise a monitor could be given up before its messenger had time to respond.
        precondition(
            attemptMilliseconds > 10 * MessengerLimits.firstBackOffMilliseconds, "an attempt is given time")
    }
}
