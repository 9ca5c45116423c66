import ClusterMap
import Foundation
import Protocol
import Wire

/// Where the objects of an image are, by `rbd info`.
struct DiskLayout {
    private struct Info: Decodable {
        var id: String
        var objectSize: Int
        var blockNamePrefix: String
        var dataPool: String?
    }

    private let info: Info
    private let pools: (header: PoolID, data: PoolID)

    init?(json: String, pool name: Substring, in map: OSDMap) {
        guard let info: Info = JSONDecoder.read(json), let pool = map.pool(named: Name(String(name))),
            let data = info.dataPool == nil ? pool : map.pool(named: Name(info.dataPool ?? ""))
        else { return nil }
        (self.info, pools) = (info, (pool.id, data.id))
    }

    /// The PGs of the header, and of the data in these blocks.
    func groups(of blocks: Range<Int>, in map: OSDMap) -> Set<PGID> {
        let first = blocks.lowerBound * Request.blockBytes / info.objectSize
        let objects = first...(blocks.upperBound * Request.blockBytes - 1) / info.objectSize
        let names =
            objects.map { (pools.data, "\(info.blockNamePrefix).\(String(format: "%016x", $0))") } + [
                (pools.header, "rbd_header.\(info.id)")
            ]
        return Set(
            names.compactMap { id, name in map.pools[id].map { $0.group(ofHash: $0.hash(of: ObjectName(name))) } })
    }
}

extension JSONDecoder {
    /// Reads the first line of a command's output that is such a value.
    static func read<Value: Decodable>(_ output: String) -> Value? {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return output.split(separator: "\n").lazy.compactMap { try? decoder.decode(Value.self, from: Data($0.utf8)) }
            .first
    }
}
