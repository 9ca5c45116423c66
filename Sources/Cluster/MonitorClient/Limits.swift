import Messenger

/// The limits of the monitor client.
public enum MonitorClientLimits {
    /// How long one monitor may take to answer before the next one is tried.
    public static let attemptMilliseconds = 3_000
    /// How long to wait before also trying the next monitor. The current monitor's host may be down, which causes no
    /// immediate error.
    public static let parallelMilliseconds = 200
    /// Like `parallelMilliseconds`, for a monitor on this host, whose host cannot have vanished. Concurrent replies
    /// from several local monitors are hard to distinguish: see `TicketAuthenticator.tryWithoutKey`.
    static let localMilliseconds = 1_000
    /// How long to look for other monitors once one has reported that it has no quorum.
    static let quorumMilliseconds = 500
    /// A monitor that has sent nothing for this long is probed, and given up after the same time again.
    public static let probeMilliseconds = 2_000
    /// The pause after every monitor has failed once.
    public static let pauseMilliseconds = 1_000
    /// Seconds after which missing tickets are requested again.
    public static let ticketSeconds = 30
    /// The maximum number of commands that await a reply.
    public static let commands = 1024

    static func assertConsistent() {
        // Otherwise a monitor could be given up before its messenger had time to respond.
        precondition(
            attemptMilliseconds > 10 * MessengerLimits.firstBackOffMilliseconds, "an attempt is given time")
    }
}
