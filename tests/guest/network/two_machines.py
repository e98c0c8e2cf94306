"""The guests m1 and m2 of network.py. usage: two_machines.py SCENE NUMBER_OF_THE_MACHINE"""
import errno
import socket
import sys
import time

GROUP = "239.1.2.3"


def udp(port=0):
    end = socket.socket(type=socket.SOCK_DGRAM)
    end.bind(("", port))
    return end


def print_error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        print(errno.errorcode[error.errno])


def addresses_1():
    listener = socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True)
    with socket.create_server(("127.0.0.1", 81)), udp(53) as end:
        end.setsockopt(socket.SOL_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + bytes(4))
        for _ in range(2):
            accepted, peer = listener.accept()
            print(*peer[:2], "to", accepted.getsockname()[0])
        for _ in range(3):
            data, sender = end.recvfrom(100)
            print(*sender, "to", data.decode())


def addresses_2():
    for host, port in ("m1", 5004), ("fd00::1", 5006):
        socket.create_connection((host, 80), source_address=("", port))
    time.sleep(1)
    print_error_of(socket.create_connection, ("m1", 81))
    with udp(5053) as end:
        end.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        for host in "m1", "239.9.9.9", GROUP, "10.0.0.255":
            end.sendto(host.encode(), (host, 53))
    time.sleep(1)
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as end:
        end.connect(("fd00::1", 54))
        end.send(b"nobody")
        print_error_of(end.recv, 1)


def numbers_1():
    end = udp(53)
    while True:
        print(end.recv(100).decode())


def numbers_2():
    end = udp()
    for number in range(1000):
        end.sendto(b"%d" % number, ("10.0.0.1", 53))
        time.sleep(0.015)


# A server counts as started when it listens.
with socket.create_server(("", 1)):
    time.sleep(int(sys.argv[2]) - 1)
    globals()["_".join(sys.argv[1:])]()
    time.sleep(1000)
