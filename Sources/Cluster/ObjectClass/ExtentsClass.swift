import Protocol
import Wire

/// The object class `extents`: where an object holds data, according to the store's records alone.
enum ExtentsClass {
    static func register(in classes: inout ObjectClasses) {
        classes.register(ObjectExtents.className, ObjectExtents.method, changes: false) {
            context, input throws(ClassFailure) in
            let range: (offset: UInt64, length: UInt64)
            do { range = try ObjectExtents.range(in: input) } catch { throw .errno(Errno.invalid) }
            return ObjectExtents.encode(try context.extents(offset: range.offset, length: range.length))
        }
    }
}
