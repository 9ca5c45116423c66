import Authentication
import ObjectClass
import Protocol
import Wire

/// The object classes that Ceph's clients call, implemented on Nacre's stored format. They are registered next to
/// Nacre's own classes, under prefixed names.
package enum CephClasses {
    /// The prefix of the class names.
    private static let prefix = "ceph."

    /// These classes, together with the standard ones.
    package static let all: ObjectClasses = {
        var classes = ObjectClasses.standard
        CephSteps.register(in: &classes)
        ImageRequests.register(in: &classes)
        var images = ImageClass(classes: classes)
        images.registerHeaders()
        images.registerSnapshots()
        images.registerCloneMethods()
        images.registerNames()
        images.registerImports()
        classes = images.classes
        CephLockClass.register(in: &classes)
        return classes
    }()

    /// The rights that a call needs. A step that the front end adds counts as a plain read or write. Cloning an image
    /// needs only the right to register in the parent.
    package static func rights(for call: ClassCall) -> OSDRights {
        if call.className == CephSteps.className { return call.changes ? .write : .read }
        if call.className == ImageClass.name, ["child_attach", "child_detach"].contains(call.method) {
            return .register
        }
        return call.changes ? [.classWrite, .write] : .classRead
    }

    /// Translates a Ceph client's call of a method of these classes, or of a class that the OSD has loaded. Nil if there
    /// is no such method.
    package static func call(
        _ className: String, _ method: String, _ input: Bytes, osdClasses: ObjectClasses
    ) -> ObjectOperation? {
        let isLoaded = osdClasses.loaded.contains { $0.name == className }
        let (classes, name) = isLoaded ? (osdClasses, className) : (all, prefix + className)
        guard classes.has(name, method) else { return nil }
        return .call(ClassCall(name, method, input: input, changes: classes.mayChange(name, method)))
    }
}
