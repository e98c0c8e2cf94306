// Sends one of application_loads.h to a server on loopback, over 32 connections with one round trip at a time on each.
//
//   usage: bench_requests                                 lists the loads
//          bench_requests PORT LOAD prepare               stores the values that the load reads
//          bench_requests PORT LOAD SECONDS [waitaof]     prints one line of JSON
//
// With `waitaof`, each write is followed by WAITAOF 1 1 0 in the same packet.
#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <stdexcept>

#include "tests/bench/application_loads.h"

using namespace mneme::bench;

namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr int kConnections = 32;
constexpr uint64_t kKeys = 1000;
constexpr int kTimeoutMs = 60'000;

void require(bool holds, std::string_view otherwise) {
  if (!holds) throw std::runtime_error(std::string(otherwise));
}

struct Connection {
  void open(uint16_t port) {
    const sockaddr_in address{.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    descriptor = ::socket(AF_INET, SOCK_STREAM, 0);
    require(descriptor >= 0, "cannot open a socket");
    require(::connect(descriptor, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0, "cannot connect");
    const int on = 1;
    ::setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  void send(const RoundTrip& trip) {
    replies.expect(trip.commands);
    require(::send(descriptor, trip.bytes.data(), trip.bytes.size(), MSG_NOSIGNAL) == std::ssize(trip.bytes),
            "the connection has broken");
  }
  // True: the round trip has ended.
  bool receive() {
    static std::array<char, size_t{1} << 16> buffer;
    const ssize_t got = ::recv(descriptor, buffer.data(), buffer.size(), 0);
    require(got > 0, "the server has closed a connection");
    replies.take({buffer.data(), static_cast<size_t>(got)});
    require(replies.wrong_reply().empty(), replies.wrong_reply());
    return replies.is_done();
  }

  int descriptor = -1;
  ReplyCounter replies;
  uint64_t request = 0;
  size_t trips = 0;  // that were sent for the request
  Clock::time_point begun;
};

void prepare(uint16_t port, const ApplicationLoad& load) {
  Connection connection;
  connection.open(port);
  for (uint64_t key = 0; key < kKeys && load.stored_bytes > 0; ++key)
    for (connection.send(load.preparation(key)); !connection.receive();) continue;
}

void measure(uint16_t port, const ApplicationLoad& load, Seconds length, bool waits_for_replica) {
  const int epoll = ::epoll_create1(0);
  std::array<Connection, kConnections> connections;
  for (Connection& one : connections) {
    one.open(port);
    epoll_event event{.events = EPOLLIN, .data = {.ptr = &one}};
    require(::epoll_ctl(epoll, EPOLL_CTL_ADD, one.descriptor, &event) == 0, "epoll has failed");
  }
  const Clock::time_point begun = Clock::now();
  // Above the numbers of earlier runs.
  auto last_request = static_cast<uint64_t>(begun.time_since_epoch() / std::chrono::microseconds(1));
  const auto send_next = [&](Connection& one) {
    if (one.trips == 0) {
      one.request = ++last_request;
      one.begun = Clock::now();
    }
    RoundTrip trip = load.round_trip({one.request, kKeys}, one.trips++);
    if (waits_for_replica && trip.writes) trip.add({"WAITAOF", "1", "1", "0"});
    one.send(trip);
  };
  std::ranges::for_each(connections, send_next);
  std::vector<Seconds> latencies;
  for (int open = kConnections; open > 0;) {
    std::array<epoll_event, kConnections> events{};
    const int ready = ::epoll_wait(epoll, events.data(), kConnections, kTimeoutMs);
    require(ready > 0, "no reply within a minute");
    for (const epoll_event& event : std::span(events).first(static_cast<size_t>(ready))) {
      Connection& one = *static_cast<Connection*>(event.data.ptr);
      if (!one.receive()) continue;
      one.trips %= load.round_trips;
      const Clock::time_point now = Clock::now();
      if (one.trips == 0) latencies.emplace_back(now - one.begun);
      if (one.trips == 0 && now > begun + length)
        --open;
      else
        send_next(one);
    }
  }
  const Seconds taken = Clock::now() - begun;
  std::ranges::sort(latencies);
  fmt::print("{{\"requests\": {}, \"seconds\": {}, \"p99_ms\": {}}}\n", latencies.size(), taken.count(),
             1000 * latencies[latencies.size() * 99 / 100].count());
}

void run(const std::vector<std::string>& words) {
  if (words.empty()) {
    for (const ApplicationLoad& load : kApplicationLoads) fmt::print("{}\n", load.name);
    return;
  }
  require(words.size() >= 3, "see tests/bench/requests.cc for the arguments");
  const auto* load = std::ranges::find(kApplicationLoads, words[1], &ApplicationLoad::name);
  require(load != std::end(kApplicationLoads), "unknown load; run without arguments for a list");
  const auto port = static_cast<uint16_t>(std::stoi(words[0]));
  if (words[2] == "prepare") return prepare(port, *load);
  measure(port, *load, Seconds(std::stod(words[2])), words.back() == "waitaof");
}

}  // namespace

int main(int argc, char** argv) {
  try {
    run({argv + 1, argv + argc});
  } catch (const std::exception& error) {
    (void)std::fprintf(stderr, "bench_requests: %s\n", error.what());
    return 1;
  }
}
