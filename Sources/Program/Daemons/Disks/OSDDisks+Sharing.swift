import Glibc
import OSD
import ObjectStore
import Wire

/// Divides a file system among the OSDs that share it.
extension OSDDisks {
    /// Gives the OSD in the directory `name` its part of its disk. `names` are the directories of all OSDs of the host.
    func assignCapacityShare(_ configuration: inout OSDConfiguration, of name: String, among names: [String]) {
        if let disk = sharedDisk(of: name) {
            configuration.disk = disk
            configuration.capacity = configuration.capacity ?? capacityOfEach(on: disk)
            configuration.neighbours = osds(on: disk).count
            return
        }
        func device(_ name: String) -> dev_t? {
            var status = stat()
            return stat("\(directory)/\(name)", &status) == 0 ? status.st_dev : nil
        }
        let common = device("."), own = device(name) ?? common
        configuration.neighbours = names.count { device($0) ?? (disks[$0] == nil ? common : nil) == own }
    }

    /// The capacity of each OSD on a shared disk. It includes space that the OSDs have already allocated, so that all
    /// get equal shares.
    private func capacityOfEach(on disk: String) -> ByteCount? {
        var space = statvfs()
        guard statvfs("\(directory)/\(disk)", &space) == 0 else { return nil }
        let osds = osds(on: disk)
        let taken = osds.reduce(0) { $0 + StoreDirectory.allocatedBytes(in: "\(directory)/\($1)") }
        return ByteCount((UInt64(space.f_bavail) * UInt64(space.f_frsize) + taken) / UInt64(osds.count))
    }
}
