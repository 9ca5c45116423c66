/// All limits for what front ends can request.
enum Limits {
    /// Pieces of a request with its own descriptor table.
    static let pieces = 1026
    /// Data of a request, in bytes, as for NBD.
    static let payloadBytes = 32 * 1024 * 1024
    /// Bytes that the requests of one queue may hold while the budget of all machines is used up.
    static let ownBytes = 1024 * 1024
    /// Sectors that one request can clear: 4 GiB.
    static let clearedSectors: UInt32 = 1 << 23
    /// Queues of a disk, one for each processor of the machine: as many as messages can number.
    static let queues = 256
    /// Entries of a queue, by the specification.
    static let entries = 32_768
    /// Bytes of a message.
    static let messageBytes = 4096
    /// Regions of memory, each with a file: the most that one message can contain.
    static let regions = 8
    /// How long a queue pauses after requests for four times its size were taken at once.
    static let pauseMicroseconds: Int64 = 50
    /// How often to check whether the disk's size has changed.
    static let sizeSeconds: Int64 = 1
}
