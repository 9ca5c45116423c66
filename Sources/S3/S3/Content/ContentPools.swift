import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// Routes requests for pieces of content to their pool: `s3.data`, or the data pool of a bucket.
final class ContentPools: Sendable {
    private let data: any ObjectPool

    /// The other pools, opened at their first use.
    private let dataPools = Mutex<[PoolID: any ObjectPool]>([:])

    init(data: any ObjectPool) {
        self.data = data
    }

    /// The piece that holds the byte at `offset`, and the byte's offset in it.
    static func locate(_ offset: UInt64, order: UInt8) -> (piece: UInt64, offset: UInt64) {
        (offset >> UInt64(order), offset & ((1 << UInt64(order)) - 1))
    }

    func perform(_ steps: [ObjectOperation], onPiece piece: UInt64, of body: BodyID) async throws(RADOSError) -> [Bytes]
    {
        guard let id = body.pool else { return try await data.perform(steps, on: body.object(piece: piece)) }
        if let pool = dataPools.withLock({ $0[id] }) {
            return try await pool.perform(steps, on: body.object(piece: piece))
        }
        let pool = try await data.neighbour(id, namespace: "")
        dataPools.withLock { $0[id] = pool }
        return try await pool.perform(steps, on: body.object(piece: piece))
    }

    /// Removes a body's pieces. The first piece goes last, so a missing first piece proves that the whole body is gone.
    func remove(pieces count: UInt64, of body: BodyID) async throws(RADOSError) {
        for piece in (0..<count).reversed() {
            do throws(RADOSError) { _ = try await perform([.remove], onPiece: piece, of: body) } catch {
                guard error.isAnswer, error.errno == Errno.noEntry else { throw error }
            }
        }
    }
}
