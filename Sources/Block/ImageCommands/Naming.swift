import CommandSupport
import Glibc
import RBD
import Wire

// Resolves the target of a command. All commands on images, snapshots, groups, the trash, namespaces and pools use
// this.
//
// A target is named by a spec, `[pool/[namespace/]]name[@snap]`, or by options. As with Ceph's `rbd`, parts that the
// spec lacks are taken from the options, and then from the defaults: the pool `rbd`, or the one in the settings. If a
// spec and an option name different targets, the command is refused.

extension ImageSpec {
    /// The image, group or snapshot that a command operates on. `defaultPool` supplies the default pool and namespace.
    package init(
        spec: String?, pool: Name? = nil, namespace: Name? = nil, image: String? = nil, snapshot: Name? = nil,
        from defaultPool: PoolSpec? = nil
    ) throws(CommandError) {
        guard let text = spec.nonEmpty ?? image.nonEmpty else {
            throw CommandError(errno: EINVAL, "no image is named: give [pool/]image")
        }
        guard spec.nonEmpty == nil || image.nonEmpty == nil || spec.map({ Name($0) }) == image.map({ Name($0) }) else {
            throw CommandError(errno: EINVAL, "the image is named twice: give [pool/]image or --image")
        }
        do throws(RBDError) {
            let defaultPool = defaultPool ?? PoolSpec(pool: CephSettings.current.pool)
            let location = PoolSpec(
                pool: pool.nonEmpty ?? defaultPool.pool, namespace: namespace.nonEmpty ?? defaultPool.namespace)
            try location.check()
            try self.init(parsing: text, from: location)
            // With one '/', the text names only the pool, and not the namespace.
            if text.utf8.prefix(while: { $0 != UInt8(ascii: "@") }).count(where: { $0 == UInt8(ascii: "/") }) == 1 {
                self.place.namespace = location.namespace
            }
            guard let snapshot = snapshot.nonEmpty else { return }
            guard self.snapshot == nil || self.snapshot == snapshot else {
                throw RBDError(errno: EINVAL, "the snapshot is named twice: give [pool/]image@snap or --snap")
            }
            try self.init(in: self.place, image: self.image, snapshot: snapshot)
        } catch {
            throw CommandError(error)
        }
    }
}

extension PoolSpec {
    /// The pool, and perhaps the namespace, that a command operates on: an argument `pool[/namespace]`, or options.
    package init(word: Name? = nil, option: Name?, namespace: Name? = nil) throws(CommandError) {
        do throws(RBDError) {
            let named = try word.nonEmpty.map { word throws(RBDError) in try PoolSpec(parsing: word.text) }
            self = named ?? PoolSpec(pool: option.nonEmpty ?? CephSettings.current.pool)
            guard option.nonEmpty == nil || pool == option else {
                throw RBDError(
                    errno: EINVAL, "two pools are named, '\(pool)' and '\(option ?? "")': give the pool or --pool")
            }
            if let namespace = namespace.nonEmpty {
                guard self.namespace.isEmpty || self.namespace == namespace else {
                    throw RBDError(errno: EINVAL, "the namespace is named twice: give pool/namespace or --namespace")
                }
                self.namespace = namespace
            }
            try check()
        } catch {
            throw CommandError(error)
        }
    }
}

/// An image in the trash, as users name it: `[pool/[namespace/]]id`.
package struct TrashedImage: Hashable, Sendable, CustomStringConvertible {
    /// The pool or namespace that the image was in.
    package var poolSpec: PoolSpec
    package var id: String

    /// The id that a command operates on, as an argument or as options.
    package init(spec: String?, pool: Name?, namespace: Name?, id: String?) throws(CommandError) {
        guard spec.nonEmpty != nil || id.nonEmpty != nil else {
            throw CommandError(errno: EINVAL, "no image id is given: see 'trash ls'")
        }
        let parsed = try ImageSpec(spec: spec, pool: pool, namespace: namespace, image: id)
        guard parsed.snapshot == nil else { throw CommandError(errno: EINVAL, "'\(parsed)' is not an id of an image") }
        (poolSpec, self.id) = (parsed.place, parsed.image.text)
    }

    package var description: String { "\(poolSpec)/\(id)" }
}

// Scripts may pass an empty value for an option that they do not need.
extension String? {
    fileprivate var nonEmpty: String? { self?.isEmpty == false ? self : nil }
}

extension Name? {
    fileprivate var nonEmpty: Name? { self?.isEmpty == false ? self : nil }
}
