import ClusterMap
import CommandSupport
import NBD
import NBDGateway
import NIOCore
import RADOS

/// In this build, `NVMeListener.parse` refuses all listeners.
extension NVMeService {
    static func start(
        _ listeners: [NVMeListener], _ images: ImageDirectory, of cluster: Cluster, monitors: [Endpoint],
        beside nbd: NBDServer<ImageDirectory>, _ options: ServerOptions
    ) async throws(CommandError) -> NVMeService { NVMeService() }

    static func start(
        _ listeners: [NVMeListener], _ disk: MemoryDisk, on loop: any EventLoop,
        beside nbd: NBDServer<SoleExport<MemoryDisk>>, _ options: ServerOptions
    ) async throws(CommandError) -> NVMeService { NVMeService() }
}
