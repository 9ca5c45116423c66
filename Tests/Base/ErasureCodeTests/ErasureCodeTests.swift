import ErasureCode
import Testing
import Wire

struct ErasureCodeTests {
    @Test func matrixOfTheStoredFormatIsUnchanged() {
        let parityRows = ErasureCode(dataShards: 4, parityShards: 2).matrix.suffix(8)
        #expect(Array(parityRows) == [0x47, 0xa7, 0x7a, 0xba, 0xa7, 0x47, 0xba, 0x7a])
    }

    @Test(arguments: [(2, 1), (2, 4), (4, 2), (5, 3)])
    func anyKShardsGiveEveryShard(k: Int, m: Int) {
        let code = ErasureCode(dataShards: k, parityShards: m)
        let data = (0..<k).map { shard in Bytes((0..<200).map { UInt8(truncatingIfNeeded: $0 * $0 + 37 * shard) }) }
        let shards = data + code.parity(of: data)
        for set in 0..<1 << (k + m) where set.nonzeroBitCount == k {
            let left = shards.enumerated().filter { set >> $0.offset & 1 == 1 }.map { ($0.offset, $0.element) }
            let decoded = shards.indices.map { code.shard(at: $0, from: Dictionary(uniqueKeysWithValues: left)) }
            #expect(decoded == shards, "from \(left.map(\.0))")
        }
    }
}
