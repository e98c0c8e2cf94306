"""A guest of network.py that gives its sockets seeded, malformed netlink requests, control messages and options."""
import contextlib
import random
import socket
import struct

draw = random.Random(1)
netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK)
udp, tcp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM), socket.socket(socket.AF_INET6)
for _ in range(2000):
    body = draw.randbytes(draw.randrange(40))
    size = draw.choice([16 + len(body), draw.randrange(60), 2**32 - 1])
    netlink.send(struct.pack("IHH8x", size, draw.randrange(40), draw.randrange(2**16)) + body)
    with contextlib.suppress(BlockingIOError):
        while reply := netlink.recv(10_000):
            assert 16 <= struct.unpack_from("I", reply)[0] <= len(reply)
    level = draw.choice([socket.SOL_SOCKET, socket.SOL_IP, socket.IPPROTO_IPV6, socket.SOL_TCP, socket.SOL_UDP])
    with contextlib.suppress(OSError):
        udp.sendmsg([b"!"], [(level, draw.choice([8, socket.IPV6_PKTINFO]), body)] * 2, 0, ("::1", 7000))
    with contextlib.suppress(OSError):
        draw.choice([udp, tcp]).setsockopt(level, draw.randrange(80), body)
print(*(name for _, name in socket.if_nameindex()))
