import CSystemCalls
import ClusterMap
import Glibc

struct SystemCallArguments {
    let values: (Int, Int, Int, Int, Int)

    subscript(index: Int) -> Int {
        switch index {
        case 0: values.0
        case 1: values.1
        case 2: values.2
        case 3: values.3
        default: values.4
        }
    }

    func int(_ index: Int) -> Int32 { Int32(truncatingIfNeeded: self[index]) }

    func pointer<Value>(_ index: Int, to type: Value.Type = Value.self) -> UnsafeMutablePointer<Value> {
        guard let pointer = UnsafeMutablePointer<Value>(bitPattern: self[index]) else {
            preconditionFailure("a system call with a null pointer")
        }
        return pointer
    }

    /// The memory at one argument, whose size is the next.
    func memory(_ index: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: UnsafeMutableRawPointer(bitPattern: self[index]), count: self[index + 1])
    }

    func pieces(_ index: Int) -> UnsafeBufferPointer<iovec> {
        UnsafeBufferPointer(start: pointer(index, to: iovec.self), count: self[index + 1])
    }

    /// Stores a result at one argument. The next points to its size.
    func store(_ bytes: [UInt8], at index: Int) -> Int {
        let size = pointer(index + 1, to: socklen_t.self)
        size.pointee = min(size.pointee, socklen_t(bytes.count))
        UnsafeMutableRawPointer(pointer(index, to: UInt8.self)).copyMemory(from: bytes, byteCount: Int(size.pointee))
        return 0
    }
}

/// Each call returns its result, or the negative errno.
extension Kernel {
    func perform(_ call: system_call, _ arguments: SystemCallArguments) -> Int {
        switch call {
        case .call_clock: return caller.host.nanoseconds(on: arguments.int(0))
        case .call_random:
            let memory = arguments.memory(0)
            for index in memory.indices { memory[index] = UInt8(truncatingIfNeeded: random.next()) }
            return memory.count
        case .call_getpid: return caller.id
        case .call_gethostname: arguments.memory(0).copyBytes(from: Array(caller.host.name.utf8) + [0])
        case .call_kill:
            // All hosts seem to have the same `boot_id`, so one of another host must seem to live.
            let hasEnded = processes.contains { $0.id == arguments[0] && $0.host === caller.host && !$0.isAlive }
            return hasEnded ? -Int(ESRCH) : 0
        case .call_start_thread: resume(UnsafeMutableRawPointer(arguments.pointer(0, to: UInt8.self)))
        case .call_dispatch: dispatch(UnsafeMutableRawPointer(arguments.pointer(0, to: UInt8.self)))
        case .call_open:
            guard String(cString: arguments.pointer(0, to: CChar.self)) == "/proc/sys/kernel/random/boot_id" else {
                return -Int(ENOENT)
            }
            return descriptors.add(TextFile(caller.host.bootID), to: caller)
        case .call_socket:
            let isStream = arguments.int(1) & 0xf == SOCK_STREAM.rawValue
            return descriptors.add(
                SocketFile(domain: arguments.int(0), isStream: isStream, in: caller.stack), to: caller)
        case .call_epoll_create: return descriptors.add(EpollFile(), to: caller)
        case .call_eventfd, .call_timerfd_create: return descriptors.add(CounterFile(), to: caller)
        case .call_poll:
            precondition(arguments[1] == 1 && arguments.int(2) == 0, "poll waits, or has several descriptors")
            let request = arguments.pointer(0, to: pollfd.self)
            let wanted = UInt32(request.pointee.events) | OpenFile.failed | OpenFile.hungUp
            request.pointee.revents = Int16((descriptors[request.pointee.fd]?.readiness ?? 0) & wanted)
            return request.pointee.revents == 0 ? 0 : 1
        case _ where arguments.int(0) <= STDERR_FILENO: return useStandardStream(call, arguments)
        default:
            guard let file = descriptors[arguments.int(0)] else { return -Int(EBADF) }
            return perform(call, on: file, arguments)
        }
        return 0
    }

    private func useStandardStream(_ call: system_call, _ arguments: SystemCallArguments) -> Int {
        guard call == .call_writev else { return call == .call_read ? 0 : -Int(ENOTTY) }
        let count = arguments.pieces(1).reduce(0) { $0 + $1.iov_len }
        caller.output(String(decoding: [UInt8](gathering: arguments.pieces(1), count: count), as: UTF8.self))
        return count
    }

    private func perform(_ call: system_call, on file: OpenFile, _ arguments: SystemCallArguments) -> Int {
        switch (call, file) {
        case (.call_read, _): return file.read(into: arguments.memory(1))
        case (.call_writev, _): return file.write(arguments.pieces(1))
        case (.call_close, _): descriptors.close(arguments.int(0))
        case (.call_fcntl, _):
            // The other commands are about blocking and inheritance.
            if [F_DUPFD, F_DUPFD_CLOEXEC].contains(arguments.int(1)) { return descriptors.add(file, to: caller) }
        case (.call_epoll_ctl, let epoll as EpollFile):
            guard let other = descriptors[arguments.int(2)] else { return -Int(EBADF) }
            let event = arguments.int(1) == EPOLL_CTL_DEL ? nil : arguments.pointer(3, to: epoll_event.self).pointee
            epoll.watch(arguments.int(2), other, for: event)
        case (.call_epoll_wait, let epoll as EpollFile):
            precondition(arguments.int(3) <= 0, "epoll_wait has a timeout")
            let events = UnsafeMutableBufferPointer<epoll_event>(
                start: arguments.pointer(1), count: Int(arguments.int(2)))
            while true {
                let count = epoll.collect(into: events)
                guard count == 0, arguments.int(3) < 0 else { return count }
                wait(for: epoll)
            }
        case (.call_timerfd_settime, let timer as CounterFile):
            let time = arguments.pointer(2, to: itimerspec.self).pointee.it_value
            let delay = Duration.seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
            timer.setTimer(microseconds: caller.host.microseconds(for: delay), on: network.events)
        case (_, let socket as SocketFile): return perform(call, on: socket, arguments)
        default: return -Int(EINVAL)
        }
        return 0
    }

    private func perform(_ call: system_call, on socket: SocketFile, _ arguments: SystemCallArguments) -> Int {
        switch call {
        case .call_bind: return socket.bind(to: Endpoint(arguments.pointer(1, to: sockaddr_in.self)))
        case .call_connect: return socket.connect(to: Endpoint(arguments.pointer(1, to: sockaddr_in.self)))
        case .call_listen: return socket.listen()
        case .call_accept: return socket.accept().map { descriptors.add($0, to: caller) } ?? -Int(EAGAIN)
        case .call_getsockname: return arguments.store(socket.localAddress.socketAddress, at: 1)
        case .call_getpeername:
            return socket.peerAddress.map { arguments.store($0.socketAddress, at: 1) } ?? -Int(ENOTCONN)
        case .call_getsockopt: return arguments.store(socket.option(arguments.int(2), at: arguments.int(1)), at: 3)
        case .call_setsockopt: socket.enableOption(arguments.int(2), at: arguments.int(1))
        case .call_ioctl where arguments[1] == TIOCOUTQ:
            arguments.pointer(2, to: Int32.self).pointee = Int32(socket.unacknowledgedBytes)
        default: return -Int(EINVAL)
        }
        return 0
    }
}
