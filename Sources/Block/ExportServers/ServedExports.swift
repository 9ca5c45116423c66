import NBDGateway
import NBD
import NIOCore
import VirtioBlock

/// Exports that create their own servers. The data path of a server is compiled for one type of disk where the server
/// is created. So this module is optimised, and the daemons that use it need not be.
///
/// Each type has its own implementation: one in an extension of this protocol would not be compiled for the type.
package protocol ServedExports: ExportDirectory {
    /// A server for NBD clients, which listens nowhere yet.
    func server(on loop: any EventLoop, options: ServerOptions) async -> NBDServer<Self>

    /// Listens at `path` for virtual machines that use the export of that name.
    func machineServer(
        path: String, export: String, serial: String?, sharing budget: ByteBudget,
        on loop: any EventLoop, report: @escaping @Sendable (String) -> Void
    ) throws(ListenFailure) -> VirtioBlockServer
}

extension ImageDirectory: ServedExports {
    package func server(on loop: any EventLoop, options: ServerOptions) async -> NBDServer<ImageDirectory> {
        await NBDServer(directory: self, on: loop, options: options)
    }

    package func machineServer(
        path: String, export: String, serial: String?, sharing budget: ByteBudget,
        on loop: any EventLoop, report: @escaping @Sendable (String) -> Void
    ) throws(ListenFailure) -> VirtioBlockServer {
        try VirtioBlockServer(
            path: path, export: export, serial: serial, of: self, sharing: budget, on: loop, report: report)
    }
}

extension SoleExport: ServedExports where Disk == MemoryDisk {
    package func server(on loop: any EventLoop, options: ServerOptions) async -> NBDServer<SoleExport<MemoryDisk>> {
        await NBDServer(directory: self, on: loop, options: options)
    }

    package func machineServer(
        path: String, export: String, serial: String?, sharing budget: ByteBudget,
        on loop: any EventLoop, report: @escaping @Sendable (String) -> Void
    ) throws(ListenFailure) -> VirtioBlockServer {
        try VirtioBlockServer(
            path: path, export: export, serial: serial, of: self, sharing: budget, on: loop, report: report)
    }
}
