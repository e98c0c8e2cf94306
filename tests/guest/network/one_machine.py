"""What sockets do on a machine with the address 10.0.0.1. network.py runs this natively and as a guest."""
import errno
import os
import resource
import select
import signal
import socket
import struct
import time

OWN, LOOPBACK = "10.0.0.1", "127.0.0.1"


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
    return None


def wait_for(end, events):
    poll = select.poll()
    poll.register(end, events)
    assert poll.poll(10_000)


def pair():
    with socket.create_server((OWN, 0)) as listener:
        return socket.create_connection(listener.getsockname()), listener.accept()[0]


def limit(end, option):
    end.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", 0, 100_000))


def test_two_addresses_have_one_port():
    with socket.create_server((OWN, 7000)) as outer, socket.socket() as client:
        assert error_of(client.connect, (LOOPBACK, 7000)) == "ECONNREFUSED"
        with socket.create_server((LOOPBACK, 7000)) as inner:
            client.connect((LOOPBACK, 7000))
            assert select.select([outer, inner], [], [], 10)[0] == [inner]
            assert error_of(socket.create_server, ("", 7000)) == "EADDRINUSE"


def test_listeners_of_one_port_share_the_connections():
    listeners = [socket.create_server((OWN, 7001), reuse_port=True) for _ in range(2)]
    for _ in range(40):
        socket.create_connection((OWN, 7001)).close()
    assert select.select(listeners, [], [], 0)[0] == listeners


def test_both_ends_agree_on_the_addresses():
    client, server = pair()
    assert (client.getsockname(), client.getpeername()) == (server.getpeername(), server.getsockname())
    assert server.getsockname()[0] == server.getpeername()[0] == OWN
    about = client.getsockopt(socket.SOL_TCP, socket.TCP_INFO, 100)
    assert (len(about), about[0]) == (100, 1)  # established


def test_closing_with_unread_bytes_resets():
    client, server = pair()
    client.send(b"unread")
    wait_for(server, select.POLLIN)
    server.close()
    assert error_of(client.recv, 10) == "ECONNRESET"


def test_closing_without_lingering_resets():
    client, server = pair()
    server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    server.close()
    assert error_of(client.recv, 10) == "ECONNRESET"


def test_a_reply_can_be_read_after_a_reset():
    client, server = pair()
    server.send(b"reply")
    server.close()
    client.send(b"late")
    wait_for(client, select.POLLERR)
    assert (client.recv(10), client.recv(10), error_of(client.send, b"!")) == (b"reply", b"", "EPIPE")


def test_the_end_that_closes_first_holds_its_port():
    client, server = pair()
    address = server.getsockname()
    server.close()
    assert client.recv(1) == b""
    client.close()
    time.sleep(0.2)
    assert error_of(socket.socket().bind, address) == "EADDRINUSE"
    socket.create_server(address)  # with SO_REUSEADDR


def test_blocking_calls_time_out():
    def times_out(end, option, call, *arguments):
        limit(end, option)
        began = time.monotonic()
        error = error_of(call, *arguments)
        assert time.monotonic() - began > 0.08
        return error

    listener, second = socket.create_server((OWN, 7002), backlog=0), socket.socket()
    assert times_out(listener, socket.SO_RCVTIMEO, listener.accept) == "EAGAIN"
    first = socket.create_connection((OWN, 7002))
    wait_for(listener, select.POLLIN)
    assert times_out(second, socket.SO_SNDTIMEO, second.connect, (OWN, 7002)) == "EINPROGRESS"  # the backlog is full
    assert times_out(first, socket.SO_RCVTIMEO, first.recv, 1) == "EAGAIN"
    assert times_out(first, socket.SO_SNDTIMEO, first.sendall, bytes(20 << 20)) == "EAGAIN"


def test_a_signal_ends_a_call_with_a_timeout_despite_sa_restart():
    client, _server = pair()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", 1000, 0))
    signal.signal(signal.SIGALRM, lambda *_: client.setblocking(False))  # Python runs it only after the call
    signal.siginterrupt(signal.SIGALRM, False)
    signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
    assert error_of(client.recv, 1) == "EAGAIN"
    signal.setitimer(signal.ITIMER_REAL, 0)


def test_a_full_buffer_gives_an_edge_when_it_drains():
    client, server = pair()
    client.setblocking(False)
    with select.epoll() as epoll:
        epoll.register(client, select.EPOLLOUT | select.EPOLLET)
        while epoll.poll(0.3):
            while not error_of(client.send, bytes(100_000)):
                pass
        while not epoll.poll(0):
            server.recv(100_000)
    assert client.send(b"!") == 1


def test_a_descriptor_in_a_message_keeps_its_socket_open():
    client, server = pair()
    near, far = socket.socketpair()
    socket.send_fds(near, [b"!"], [server.fileno()])
    server.close()
    client.send(b"hello")
    time.sleep(0.1)
    assert os.read(socket.recv_fds(far, 1, 1)[1][0], 1) == b"h"


def test_the_last_descriptor_can_accept():
    with socket.create_server((OWN, 7003)) as listener, socket.create_connection((OWN, 7003)):
        spare, before = os.dup(0), resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (spare + 1, before[1]))
        assert error_of(listener.accept) == "EMFILE"
        os.close(spare)
        assert listener.accept()[0].fileno() == spare
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_a_datagram_has_parts_and_a_chosen_source():
    ip_pktinfo = 8
    with socket.socket(type=socket.SOCK_DGRAM) as end:
        end.bind(("", 7004))
        end.setsockopt(socket.SOL_IP, ip_pktinfo, 1)
        source = (socket.SOL_IP, ip_pktinfo, struct.pack("i4s4x", 0, socket.inet_aton("127.0.0.5")))
        end.sendmsg([b"one, "], [source], socket.MSG_MORE, ("127.0.0.9", 7004))
        end.send(b"two")
        data, control, _, sender = end.recvmsg(100, 100)
        assert (data, sender, socket.inet_ntoa(control[0][2][8:])) == (b"one, two", ("127.0.0.5", 7004), "127.0.0.9")


for name, test in list(globals().items()):
    if name.startswith("test_"):
        test()
print("all hold")
