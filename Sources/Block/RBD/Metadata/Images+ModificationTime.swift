import Protocol
import RADOS
import Wire

extension Images {
    /// When the header of an image last changed: when the image was opened or closed, or when a command used it.
    public func changed(_ info: ImageInfo) async throws(RBDError) -> Timestamp {
        do {
            let outputs = try await pool.perform([.stat], on: ImageNaming.header(info.id))
            let nanoseconds = try ObjectStatus(decoding: outputs.first ?? .empty).modified
            return Timestamp(
                seconds: UInt32(clamping: nanoseconds / 1_000_000_000),
                nanoseconds: UInt32(clamping: nanoseconds % 1_000_000_000))
        } catch let error as RADOSError {
            throw RBDError(error, displayName(info.name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "image '\(displayName(info.name))': its header cannot be read: \(error)")
        }
    }
}
