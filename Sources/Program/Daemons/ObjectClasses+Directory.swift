import BuiltInClasses
import ClassLoader
import CommandSupport
import ObjectClass

extension ObjectClasses {
    /// The built-in classes, and those of the shared libraries in `directory`.
    package static func builtInAndExternal(loading directory: String?) throws(CommandError) -> ObjectClasses {
        var classes = builtIn
        do throws(ClassLoadError) { try directory.map(ClassDirectory.init)?.load(into: &classes) } catch {
            throw CommandError(errno: error.errno, error.description)
        }
        for loaded in classes.loaded {
            DaemonLog.logger("osd").notice("loaded the object class \(loaded.name), version \(loaded.version)")
        }
        return classes
    }
}
