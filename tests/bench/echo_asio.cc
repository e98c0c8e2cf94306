// The echo server of echo.cc on Boost.Asio, set up for speed on one thread: callbacks, no locks, no erased executor.
//
// usage: bench_echo_asio PORT
#include <utility>  // Asio 1.74 uses std::exchange without it
//
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/write.hpp>
#include <cstdio>
#include <memory>

#include "tests/bench/echo.h"

namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;
using Socket = asio::basic_stream_socket<tcp, asio::io_context::executor_type>;
using Acceptor = asio::basic_socket_acceptor<tcp, asio::io_context::executor_type>;

struct Connection {
  explicit Connection(Socket accepted) : socket(std::move(accepted)) { socket.set_option(tcp::no_delay(true)); }
  Socket socket;
  EchoBuffer buffer;
};

void echo(std::unique_ptr<Connection> owner) {
  Connection& c = *owner;
  c.socket.async_read_some(asio::buffer(c.buffer),
                           [&c, owner = std::move(owner)](error_code ended, size_t got) mutable {
                             if (ended) return;
                             asio::async_write(c.socket, asio::buffer(c.buffer, got),
                                               [owner = std::move(owner)](error_code broken, size_t) mutable {
                                                 if (!broken) echo(std::move(owner));
                                               });
                           });
}

void accept_all(Acceptor& acceptor) {
  acceptor.async_accept([&acceptor](error_code failed, Socket socket) {
    if (!failed) echo(std::make_unique<Connection>(std::move(socket)));
    accept_all(acceptor);
  });
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc != 2) throw std::invalid_argument("usage: bench_echo_asio PORT");
  asio::io_context context(BOOST_ASIO_CONCURRENCY_HINT_UNSAFE);
  Acceptor acceptor(context,
                    tcp::endpoint(asio::ip::address_v4::loopback(), static_cast<uint16_t>(std::stoi(argv[1]))));
  accept_all(acceptor);
  context.run();
} catch (const std::exception& error) {
  std::fprintf(stderr, "%s\n", error.what());
  return 1;
}
