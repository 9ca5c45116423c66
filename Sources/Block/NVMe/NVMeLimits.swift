/// The limits of the NVMe server. Those for connections, sockets and memory are NBD's `Limits`.
enum NVMeLimits {
    /// The I/O queues of a controller. One event loop serves them all.
    static let ioQueues = 2
    /// The most unanswered commands of a queue.
    static let queueEntries = 128
    /// The most data of a command.
    static let transferBytes = 1 << 20
    /// The most data that a host may send together with a command.
    static let capsuleBytes = 16 << 10
    /// The longest NQN.
    static let nameBytes = 223
    /// The highest id of a controller.
    static let controllerID = 0xffef
    /// Hosts are asked to keep a discard within these limits, so that it ends before their timeout.
    static let discard = (ranges: 16, rangeBytes: 1 << 30)
    /// The most that one command sets to zero, with the smallest blocks.
    static let zeroBytes = 32 << 20
    /// The most that a host may send before its key is known.
    static let helloBytes = 16 << 10

    /// After this time without an answer of the directory, a host is told to try again.
    static let directorySeconds: Int64 = 20
    /// How often the directory is asked on behalf of a host that wants to hear of changes of its discovery log.
    static let discoveryPollSeconds = 5
    /// Only a full check finds a disk that has ended with its snapshot or its pool.
    static let pollsPerFullCheck = 12
    /// A connection that has no controller after this time is closed.
    static let connectSeconds: Int64 = 30
    /// A controller without a namespace in use ends when its host is silent for this time, unless it has a timeout.
    static let idleSeconds = 120
    /// A shutdown is reported as complete after this time, even if the export is still being closed. Linux waits 5 s.
    static let shutdownSeconds = 3
    /// The time for which a host tolerates a path in transition.
    static let transitionSeconds = 30
}
