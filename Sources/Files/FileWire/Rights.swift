/// The bits of a capability: what a client may do with an inode without asking the server.
package struct Rights: OptionSet, Hashable, Sendable {
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }

    /// `p`: keep the inode.
    package static var pin: Rights { Rights(rawValue: 1) }
    /// `As` and `Ax`: cache and change the mode and the owner.
    package static var cacheOwner: Rights { Rights(rawValue: 4) }
    package static var changeOwner: Rights { Rights(rawValue: 8) }
    /// `Ls`: cache the number of links.
    package static var cacheLinks: Rights { Rights(rawValue: 0x10) }
    /// `Xs`: cache the extended attributes.
    package static var cacheAttributes: Rights { Rights(rawValue: 0x40) }
    /// `Fs` and `Fx`: cache and change the size and the times. On a directory, `Fs` covers the names.
    package static var cacheSize: Rights { Rights(rawValue: 0x100) }
    package static var changeSize: Rights { Rights(rawValue: 0x200) }
    /// `Fc`, `Fr`, `Fw` and `Fb`: cache data, read it, write it, and buffer writes.
    package static var cacheData: Rights { Rights(rawValue: 0x400) }
    package static var read: Rights { Rights(rawValue: 0x800) }
    package static var write: Rights { Rights(rawValue: 0x1000) }
    package static var buffer: Rights { Rights(rawValue: 0x2000) }

    /// All `F` rights.
    package static var content: Rights { Rights(rawValue: 0x3f00) }
    /// `FcFrFwFb`.
    package static var data: Rights { Rights(rawValue: 0x3c00) }
    /// `pAsLsXs`.
    package static var shared: Rights { Rights(rawValue: 0x55) }
    /// `FsFcFr`.
    package static var reading: Rights { Rights(rawValue: 0xd00) }
    /// `FwFb`.
    package static var writing: Rights { Rights(rawValue: 0x3000) }
    /// `AxFxFwFb`: the rights with which a client can have unflushed changes.
    package static var changing: Rights { Rights(rawValue: 0x3208) }
    /// All rights that the server ever grants.
    package static var all: Rights { Rights(rawValue: 0x3f5d) }

    package func overlaps(_ other: Rights) -> Bool { rawValue & other.rawValue != 0 }

    /// The rights that conflict with this set. While a client holds this set, other clients must not hold them.
    package var conflicts: Rights {
        var found: Rights = []
        if contains(.cacheOwner) { found.formUnion(.changeOwner) }
        if contains(.changeOwner) { found.formUnion([.cacheOwner, .changeOwner]) }
        if overlaps(.content) { found.formUnion([.changeSize, .buffer]) }
        if overlaps([.changeSize, .buffer]) { found.formUnion(.content) }
        if overlaps([.cacheSize, .cacheData]) { found.formUnion(.write) }
        if contains(.write) { found.formUnion([.cacheSize, .cacheData]) }
        return found
    }
}
