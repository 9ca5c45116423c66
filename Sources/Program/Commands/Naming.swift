import Glibc
import RBD
import Wire

// Finds what a command refers to. All commands on images, snapshots, groups, the trash, namespaces and pools use this.
//
// An item is named by a word, `[pool/[namespace/]]name[@snap]`, or by options. As with Ceph's `rbd`, parts that are
// missing in the word are taken from the options. Parts that are missing there, too, have defaults: the pool `rbd`, or
// what settings say. If a word and an option name different items, the command is refused.

extension ImageSpec {
    /// The image, group or snapshot that a command is about. `home` is the place for the parts that are not named.
    public init(
        spec: String?, pool: Name? = nil, namespace: Name? = nil, image: String? = nil, snapshot: Name? = nil,
        from home: PoolSpec? = nil
    ) throws(CommandError) {
        guard let text = spec.said ?? image.said else {
            throw CommandError(errno: EINVAL, "no image is named: give [pool/]image")
        }
        guard spec.said == nil || image.said == nil || spec.map({ Name($0) }) == image.map({ Name($0) }) else {
            throw CommandError(errno: EINVAL, "the image is named twice: give [pool/]image or --image")
        }
        do throws(RBDError) {
            let home = home ?? PoolSpec(pool: CephSettings.given.pool)
            let place = PoolSpec(pool: pool.said ?? home.pool, namespace: namespace.said ?? home.namespace)
            try place.check()
            try self.init(parsing: text, from: place)
            // With one '/', the text names only the pool, and not the namespace.
            if text.utf8.prefix(while: { $0 != UInt8(ascii: "@") }).count(where: { $0 == UInt8(ascii: "/") }) == 1 {
                self.place.namespace = place.namespace
            }
            guard let snapshot = snapshot.said else { return }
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
    /// The pool, and perhaps the namespace, that a command is about: a word `pool[/namespace]`, or options.
    public init(word: Name? = nil, option: Name?, namespace: Name? = nil) throws(CommandError) {
        do throws(RBDError) {
            let named = try word.said.map { word throws(RBDError) in try PoolSpec(parsing: word.text) }
            self = named ?? PoolSpec(pool: option.said ?? CephSettings.given.pool)
            guard option.said == nil || pool == option else {
                throw RBDError(
                    errno: EINVAL, "two pools are named, '\(pool)' and '\(option ?? "")': give the pool or --pool")
            }
            if let namespace = namespace.said {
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

/// An image in the trash, as people name it: `[pool/[namespace/]]id`.
public struct TrashedImage: Hashable, Sendable, CustomStringConvertible {
    /// The pool or namespace that it was in.
    public var place: PoolSpec
    /// Its id.
    public var id: String

    /// The id that a command is about, as a word or as options.
    public init(spec: String?, pool: Name?, namespace: Name?, id: String?) throws(CommandError) {
        guard spec.said != nil || id.said != nil else {
            throw CommandError(errno: EINVAL, "no image id is given: see 'trash ls'")
        }
        let parsed = try ImageSpec(spec: spec, pool: pool, namespace: namespace, image: id)
        guard parsed.snapshot == nil else { throw CommandError(errno: EINVAL, "'\(parsed)' is no id of an image") }
        (place, self.id) = (parsed.place, parsed.image.text)
    }

    public var description: String { "\(place)/\(id)" }
}

// Scripts may pass an empty value for an option that they do not need.
extension String? {
    fileprivate var said: String? { self?.isEmpty == false ? self : nil }
}

extension Name? {
    fileprivate var said: Name? { self?.isEmpty == false ? self : nil }
}
