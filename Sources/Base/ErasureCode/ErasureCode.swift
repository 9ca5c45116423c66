import CISAL
import Wire

/// A Reed-Solomon code with k data shards and m parity shards. Any k shards are enough to reconstruct the others.
///
/// The matrix is ISA-L's Cauchy matrix, and is part of the stored format. ISA-L's Vandermonde matrix is not used,
/// because some of its k-row submatrices are not invertible.
public struct ErasureCode: Sendable {
    /// k: positions below this hold data.
    public let dataShards: Int
    /// k + m.
    public let positions: Int
    /// One row of k coefficients for each position.
    package let matrix: [UInt8]
    private let parityTables: [UInt8]

    public init(dataShards: Int, parityShards: Int) {
        let positions = dataShards + parityShards
        var matrix = [UInt8](repeating: 0, count: positions * dataShards)
        gf_gen_cauchy1_matrix(&matrix, Int32(positions), Int32(dataShards))
        (self.dataShards, self.positions, self.matrix) = (dataShards, positions, matrix)
        parityTables = Self.multiplicationTables(for: Array(matrix[(dataShards * dataShards)...]), columns: dataShards)
    }

    /// The m parity shards of k data shards of equal length.
    public func parity(of data: [Bytes]) -> [Bytes] {
        precondition(data.count == dataShards, "\(data.count) data shards for k=\(dataShards)")
        return Self.multiply(data, by: parityTables, rows: positions - dataShards)
    }

    /// Reconstructs the shard at a position. `shards` must hold at least k shards of equal length, keyed by position.
    public func shard(at position: Int, from shards: [Int: Bytes]) -> Bytes {
        if let shard = shards[position] { return shard }
        let sources = shards.sorted { $0.key < $1.key }.prefix(dataShards)
        precondition(sources.count == dataShards, "\(sources.count) shards for k=\(dataShards)")
        var rows = sources.flatMap { row($0.key) }
        var inverse = [UInt8](repeating: 0, count: rows.count)
        let status = gf_invert_matrix(&rows, &inverse, Int32(dataShards))
        precondition(status == 0, "rows \(sources.map(\.key)) cannot be inverted")
        // The inverse gives the data from the sources, and the position's row gives its shard from the data.
        let inverseRows = (0..<dataShards).map { Bytes(Array(inverse[$0 * dataShards..<($0 + 1) * dataShards])) }
        let combined = Self.multiply(
            inverseRows, by: Self.multiplicationTables(for: row(position), columns: dataShards), rows: 1)
        return Self.multiply(
            sources.map(\.value), by: Self.multiplicationTables(for: combined[0].array, columns: dataShards), rows: 1)[
                0]
    }

    private func row(_ position: Int) -> [UInt8] { Array(matrix[position * dataShards..<(position + 1) * dataShards]) }

    /// Expands coefficients to the form that ISA-L multiplies with.
    private static func multiplicationTables(for coefficients: [UInt8], columns: Int) -> [UInt8] {
        var (coefficients, tables) = (coefficients, [UInt8](repeating: 0, count: 32 * coefficients.count))
        ec_init_tables(Int32(columns), Int32(coefficients.count / columns), &coefficients, &tables)
        return tables
    }

    private static func multiply(_ sources: [Bytes], by tables: [UInt8], rows: Int) -> [Bytes] {
        let length = sources[0].count
        precondition(length > 0 && sources.allSatisfy { $0.count == length }, "shards differ in length")
        let result = Bytes(count: rows * length) { output in
            var outputs: [UnsafeMutablePointer<UInt8>?] = (0..<rows).map { address(of: .init(output)) + $0 * length }
            withAddresses(of: sources[...], after: []) { inputs in
                var inputs = inputs
                tables.withUnsafeBytes {
                    ec_encode_data(Int32(length), Int32(sources.count), Int32(rows), address(of: $0), &inputs, &outputs)
                }
            }
        }
        return (0..<rows).map { result[$0 * length..<($0 + 1) * length] }
    }

    private static func withAddresses(
        of shards: ArraySlice<Bytes>, after earlier: [UnsafeMutablePointer<UInt8>?],
        _ body: ([UnsafeMutablePointer<UInt8>?]) -> Void
    ) {
        guard let first = shards.first else { return body(earlier) }
        first.withUnsafeBytes { withAddresses(of: shards.dropFirst(), after: earlier + [address(of: $0)], body) }
    }

    /// ISA-L declares its inputs without `const`.
    private static func address(of buffer: UnsafeRawBufferPointer) -> UnsafeMutablePointer<UInt8> {
        guard let start = buffer.baseAddress else { preconditionFailure("a shard is empty") }
        return UnsafeMutablePointer(mutating: start.assumingMemoryBound(to: UInt8.self))
    }
}
