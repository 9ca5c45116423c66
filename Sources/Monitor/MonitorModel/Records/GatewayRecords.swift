import Authentication
import Wire

/// What monitors remember about a gateway, from its first report until it shuts down cleanly or an administrator
/// removes it.
package struct GatewayRecord: Hashable {
    /// The addresses where the gateway listens.
    package var addresses: [String]
    /// The entity that the gateway has authenticated as; empty if it needed no key.
    package var entity: String
    /// A checksum that distinguishes this key from others.
    package var keyMark: UInt32
    /// When the gateway went silent, in seconds since 1970; 0 while it serves.
    package var silentSince: UInt64 = 0

    package init(addresses: [String], entity: String, keyMark: UInt32, silentSince: UInt64 = 0) {
        self.addresses = addresses
        self.entity = entity
        self.keyMark = keyMark
        self.silentSince = silentSince
    }
}

extension MonitorRecords {
    private static let gatewayKeyPrefix = Bytes("gateway/")
    private static func key(ofGateway name: String) -> Bytes { Bytes("gateway/\(name)") }

    /// The gateway that is stored under this key; nil for all other records.
    package static func gateway(ofKey key: Bytes) -> String? {
        let start = gatewayKeyPrefix.count
        return key.count > start && key[0..<start] == gatewayKeyPrefix ? String(key[start..<key.count]) : nil
    }

    /// All gateways, by name.
    package var gateways: [(name: String, record: GatewayRecord)] {
        withPrefix(Self.gatewayKeyPrefix).compactMap { entry in
            (try? GatewayRecord(decoding: entry.value)).map { (String(entry.key), $0) }
        }
    }

    /// The gateway of this name; nil when there is none.
    package func gateway(_ name: String) -> GatewayRecord? {
        self[Self.key(ofGateway: name)].flatMap { try? GatewayRecord(decoding: $0) }
    }

    fileprivate static func lastImagesKey(_ name: String) -> Bytes { Bytes("gateway-images/\(name)") }

    /// The images that were in use when a gateway went silent; nil if they are unknown.
    package func lastImages(ofGateway name: String) -> [String]? {
        self[Self.lastImagesKey(name)].flatMap { try? [String](json: $0) }
    }

    /// The checksum of an entity's current key; 0 if it has none.
    package func keyChecksum(of entity: String) -> UInt32 {
        guard let secret = EntityName(entity).flatMap({ self.entity($0) })?.secret else { return 0 }
        return max(1, Checksum.crc32c(secret.bytes))
    }

    /// Whether the monitors refuse a gateway because its key was replaced.
    package func refuses(_ gateway: GatewayRecord) -> Bool {
        !gateway.entity.isEmpty && gateway.keyMark != keyChecksum(of: gateway.entity)
            && EntityName(gateway.entity).flatMap { formerKey(of: $0) } == nil
    }

    fileprivate static func gatewayRecordChange(_ name: String, _ gateway: GatewayRecord?) -> (Bytes, Bytes?) {
        (key(ofGateway: name), gateway?.encoded)
    }
}

extension MapDraft {
    /// Stores the record of a gateway, or removes it if `gateway` is nil.
    package mutating func setGateway(_ name: String, to gateway: GatewayRecord?) {
        let (key, value) = MonitorRecords.gatewayRecordChange(name, gateway)
        if records[key] != value { setRecord(key, to: value) }
        if gateway?.silentSince ?? 0 == 0, records[MonitorRecords.lastImagesKey(name)] != nil {
            setRecord(MonitorRecords.lastImagesKey(name), to: nil)
        }
    }

    /// Keeps them for later leaders, while the gateway is silent.
    package mutating func setLastImages(_ images: [String], ofGateway name: String) {
        if map.supports(.downTimes) { setRecord(MonitorRecords.lastImagesKey(name), to: images.json()) }
    }

    /// Records that the gateways that use this entity's key have received its new one.
    mutating func markGatewayKeysCurrent(of entity: EntityName) {
        for (name, gateway) in records.gateways where gateway.entity == entity.text {
            var gateway = gateway
            gateway.keyMark = records.keyChecksum(of: entity.text)
            setGateway(name, to: gateway)
        }
    }

    /// Removes the records of all gateways that use this entity's key.
    mutating func forgetGateways(of entity: EntityName) {
        for (name, gateway) in records.gateways where gateway.entity == entity.text { setGateway(name, to: nil) }
    }
}

extension GatewayRecord: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("gateway")
        addresses = try fields.next(\.addresses, atMost: MonitorBounds.records, eachAtMost: MonitorBounds.record)
        entity = try fields.next(\.entity, atMost: MonitorBounds.record)
        keyMark = try fields.next(\.keyMark)
        silentSince = try fields.next(\.silentSince)
    }
}
