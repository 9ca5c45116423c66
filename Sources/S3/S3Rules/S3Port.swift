package enum S3Port {
    /// The default port of gateways.
    package static let standard: UInt16 = 7480
}
