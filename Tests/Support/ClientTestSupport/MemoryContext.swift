import ObjectClass
import PlacementGroup
import Protocol
import Wire

/// The context in which a method of an object class runs on an object in memory.
final class MemoryContext: ObjectContext {
    var object: MemoryObjects.Object?
    let client: UInt64
    let clientName: String
    let wallNanoseconds: UInt64
    let level = FormatLevel.newest

    init(_ object: MemoryObjects.Object?, client: UInt64, clientName: String, at wallNanoseconds: UInt64) {
        (self.object, self.client, self.clientName) = (object, client, clientName)
        self.wallNanoseconds = wallNanoseconds
    }

    func perform(_ step: ObjectOperation) throws(ClassFailure) -> Bytes {
        var output = Bytes.empty
        let errno =
            step.isWrite
            ? MemoryObjects.change(&object, step, client: client, name: clientName)
            : MemoryObjects.read(object, step, &output)
        guard errno == 0 else { throw .errno(errno) }
        return output
    }

    func anyVersionHas(attribute name: Name) -> Bool { (try? perform(.getAttribute(name: name))) != nil }

    /// Blocks of zeros count as holes.
    func extents(offset: UInt64, length: UInt64) throws(ClassFailure) -> [Range<UInt64>] {
        let data = try perform(.read(offset: offset, length: UInt32(length)))
        return SparseData(data, at: offset).extents.map { $0.offset..<$0.offset + $0.length }
    }
}
