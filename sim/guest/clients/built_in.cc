#include "sim/guest/clients/built_in.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/guest/protocols/resp.h"
#include "sim/world/ip.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

constexpr Site kClientChoice = named_site("resp client");
constexpr int kMaxRedirections = 8;
// A longer pause in overtime keeps a long outage cheap. helper.py has the same value.
constexpr int64_t kPauseInOvertimeNs = 500 * kMillisecond;

}  // namespace

int64_t percent_of_new_keys(const Scenario& scenario) {
  if (!scenario.acknowledged_writes_survive) return 0;
  return scenario.linearizable ? 25 : 100;
}

void BuiltInClient::work() {
  const Builder& builder = launcher_.builder();
  const int64_t mean_pause_ns = int64_t{1'000'000'000} * scenario_.clients.count / builder.option("rate");
  for (uint64_t nth = 1;; ++nth) {
    const auto below = [&](int64_t n, uint64_t about) {
      return static_cast<int64_t>(env_.random.draw(kClientChoice, about, nth) % static_cast<uint64_t>(n));
    };
    const int64_t least_ns = launcher_.control().is_in_overtime() ? kPauseInOvertimeNs : 0;
    env_.clock.sleep_for(env_.scheduler, Duration(below(2 * std::max(mean_pause_ns, least_ns), 1)));
    const std::string value = fmt::format("c{}.{}", number_, nth);
    const std::string shared_key = fmt::format("k{}", below(builder.option("keys"), 3));
    if (below(100, 2) < percent_of_new_keys(scenario_))
      perform({value, value});
    else
      perform({shared_key, below(2, 4) == 0 ? std::optional(value) : std::nullopt});
  }
}

bool BuiltInClient::read_back(const std::vector<std::string>& keys) {
  const std::string probe = fmt::format("healed.{}", history_.size());
  return perform({probe, probe}) && std::ranges::all_of(keys, [&](const std::string& key) { return perform({key}); });
}

Result<std::vector<std::string>> BuiltInClient::values_at(const env::Address& node,
                                                          const std::vector<std::string>& keys) {
  std::vector<std::string> values;
  for (const std::string& key : keys) {
    node_ = node;
    const KeyReply reply = ask_any_node({key});
    if (reply.kind != KeyReply::Kind::kDone) return fail(ErrorCode::kRefused, fmt::format("{:?}", reply.text));
    values.push_back(reply.value ? fmt::format("{:?}", *reply.value) : "nothing");
  }
  return values;
}

// Returns whether a node has executed the request.
bool BuiltInClient::perform(const KeyRequest& request) {
  const auto record = [&](std::string_view line) { CHECK(history_.add(number_, line, launcher_.now()).has_value()); };
  record(call_line(request.key, request.value));
  KeyReply reply = ask_any_node(request);
  const bool is_done = reply.kind == KeyReply::Kind::kDone;
  if (is_done) {
    record(request.value ? "{}" : result_line(reply.value));
    reply.text = request.value ? "OK" : reply.value.value_or("absent");
  } else if (reply.kind == KeyReply::Kind::kUnknown) {
    reply.text.insert(0, "outcome unknown: ");
  } else {
    record(R"({"failed": true})");
  }
  const auto is_control = [](unsigned char c) { return c < ' '; };
  std::string line = request.value ? fmt::format("SET {} {}", request.key, *request.value) : "GET " + request.key;
  line += fmt::format(" -> {}, from {}", reply.text, node_->host);
  std::ranges::replace_if(line, is_control, ' ');
  env_.trace.line(env::Level::kInfo, "client", line);
  launcher_.keep_line(line);
  if (!is_done) node_.reset();
  return is_done;
}

KeyReply BuiltInClient::ask_any_node(KeyRequest request) {
  const std::vector<env::Address>& nodes = scenario_.clients.nodes;
  if (!node_) node_ = nodes[env_.random.draw(kClientChoice, 0, 0) % nodes.size()];
  for (int redirections = 0;; ++redirections) {
    request.node = *node_;
    KeyReply reply = ask(request);
    if (reply.closes || reply.kind == KeyReply::Kind::kUnknown || reply.kind == KeyReply::Kind::kRefused)
      streams_.erase(request.node);
    if (reply.kind != KeyReply::Kind::kRedirected || redirections == kMaxRedirections) return reply;
    node_ = by_name(reply.next);
    request.redirection = reply.redirection;
  }
}

KeyReply BuiltInClient::ask(const KeyRequest& request) {
  const auto in_time = [&](const auto& step) {
    const Instant end = env_.clock.now() + Duration(launcher_.time_option("timeout"));
    return fiber::with_deadline(env_.scheduler, env_.clock.timers(), end, step);
  };
  std::unique_ptr<env::Stream>& stream = streams_[request.node];
  if (!stream) {
    auto made = in_time([&] { return env_.network.connect(request.node); });
    if (!made) return {KeyReply::Kind::kRefused, "not sent: " + made.error().message};
    stream = std::move(*made);
  }
  const std::optional<HttpApi>& http = scenario_.clients.http;
  const Result<KeyReply> reply =
      in_time([&] { return http ? ask_by_http(*stream, request, *http) : ask_by_resp(*stream, request); });
  return reply ? *reply : KeyReply{KeyReply::Kind::kUnknown, reply.error().message};
}

// Redirections name IP addresses, but env::Network knows only the names of machines.
env::Address BuiltInClient::by_name(env::Address address) const {
  World& world = launcher_.builder().own_machine().world();
  for (uint32_t n = 1; n <= world.machine_count(); ++n)
    for (const ip::Version version : {ip::Version::k4, ip::Version::k6})
      if (address.host == world.network().layout.addresses_of(n, version).front().address.text())
        address.host = world.machine(n).name();
  return address;
}

}  // namespace mneme::sim::guest
