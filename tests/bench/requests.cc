// Sends one of application_loads.h to a server on loopback, over 32 connections with one round trip at a time on each.
//
//   usage: bench_requests                                 lists the loads
//          bench_requests PORT LOAD prepare               stores the values that the load reads
//          bench_requests PORT LOAD SECONDS [waitaof]     prints one line of JSON for each load
//
// Loads that are joined by + share the connections. With `waitaof`, each write is followed by WAITAOF 1 1 0 in the same
// packet. A LOAD that begins with a slash is a file with a command in each line, whose words are separated by tabs.
#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <fstream>
#include <ranges>
#include <stdexcept>

#include "tests/bench/further_loads.h"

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
  // Returns true if the round trip has ended.
  bool receive() {
    static std::array<char, size_t{1} << 16> buffer;
    const ssize_t got = ::recv(descriptor, buffer.data(), buffer.size(), 0);
    require(got > 0, "the server has closed a connection");
    replies.take({buffer.data(), static_cast<size_t>(got)});
    require(replies.wrong_reply().empty(), replies.wrong_reply());
    return replies.is_done();
  }

  int descriptor = -1;
  size_t load = 0;
  ReplyCounter replies;
  uint64_t request = 0;
  size_t trips = 0;  // The round trips sent so far for this request.
  Clock::time_point begun;
};

void prepare(uint16_t port, const ApplicationLoad& load) {
  Connection connection;
  connection.open(port);
  if (load.stored_bytes == 0) return;
  RoundTrip all;
  for (uint64_t key = 0; key < kKeys; ++key, ++all.commands) all.bytes += load.preparation(key).bytes;
  for (connection.send(all); !connection.receive();) continue;
}

void measure(uint16_t port, const std::vector<ApplicationLoad>& loads, Seconds length, bool waits_for_replica) {
  const int epoll = ::epoll_create1(0);
  std::array<Connection, kConnections> connections;
  for (size_t at = 0; Connection& one : connections) {
    one.load = at++ % loads.size();
    one.open(port);
    epoll_event event{.events = EPOLLIN, .data = {.ptr = &one}};
    require(::epoll_ctl(epoll, EPOLL_CTL_ADD, one.descriptor, &event) == 0, "epoll has failed");
  }
  const Clock::time_point begun = Clock::now();
  // Request numbers start above those of earlier runs.
  auto last_request = static_cast<uint64_t>(begun.time_since_epoch() / std::chrono::microseconds(1));
  const auto send_next = [&](Connection& one) {
    if (one.trips == 0) {
      one.request = ++last_request;
      one.begun = Clock::now();
    }
    RoundTrip trip = loads[one.load].round_trip({one.request, kKeys}, one.trips++);
    if (waits_for_replica && trip.writes) trip.add({"WAITAOF", "1", "1", "0"});
    one.send(trip);
  };
  std::ranges::for_each(connections, send_next);
  std::vector<std::vector<Seconds>> latencies(loads.size());
  std::vector<double> in_time(loads.size());  // a late last reply, as to WAITAOF, must not lower the rate
  for (int open = kConnections; open > 0;) {
    std::array<epoll_event, kConnections> events{};
    const int ready = ::epoll_wait(epoll, events.data(), kConnections, kTimeoutMs);
    require(ready > 0, "no reply within a minute");
    for (const epoll_event& event : std::span(events).first(static_cast<size_t>(ready))) {
      Connection& one = *static_cast<Connection*>(event.data.ptr);
      if (!one.receive()) continue;
      one.trips %= loads[one.load].round_trips;
      const Clock::time_point now = Clock::now();
      if (one.trips == 0) latencies[one.load].emplace_back(now - one.begun);
      if (one.trips == 0 && now <= begun + length) ++in_time[one.load];
      if (one.trips == 0 && now > begun + length)
        --open;
      else
        send_next(one);
    }
  }
  for (size_t at = 0; std::vector<Seconds>& all : latencies) {
    std::ranges::sort(all);
    const auto ms = [&](size_t percent) { return 1000 * all[all.size() * percent / 100].count(); };
    fmt::print("{{\"requests\": {}, \"rate\": {}, \"p50_ms\": {}, \"p99_ms\": {}}}\n", all.size(),
               in_time[at++] / length.count(), ms(50), ms(99));
  }
}

ApplicationLoad load_in_file(const std::string& path) {
  static std::vector<RoundTrip> trips;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);)
    trips.push_back(RoundTrip().add(std::views::split(line, '\t') |
                                    std::views::transform([](auto word) { return std::string_view(word); }) |
                                    std::ranges::to<std::vector>()));
  require(!trips.empty(), "the file has no commands");
  return {path, 0, 1, [](RequestDraw draw, size_t) { return trips[draw.number % trips.size()]; }};
}

void run(const std::vector<std::string>& words) {
  std::vector<ApplicationLoad> known(std::from_range, kApplicationLoads);
  known.append_range(kFurtherLoads);
  if (words.empty()) {
    for (const ApplicationLoad& load : known) fmt::print("{}\n", load.name);
    return;
  }
  require(words.size() >= 3, "see tests/bench/requests.cc for the arguments");
  const auto port = static_cast<uint16_t>(std::stoi(words[0]));
  if (words[1].starts_with('/')) return measure(port, {load_in_file(words[1])}, Seconds(std::stod(words[2])), false);
  std::vector<ApplicationLoad> loads;
  for (const auto name : std::views::split(words[1], '+')) {
    const auto load = std::ranges::find(known, std::string_view(name), &ApplicationLoad::name);
    require(load != known.end(), "unknown load; run without arguments for a list");
    loads.push_back(*load);
  }
  if (words[2] == "prepare") return prepare(port, loads.at(0));
  measure(port, loads, Seconds(std::stod(words[2])), words.back() == "waitaof");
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
