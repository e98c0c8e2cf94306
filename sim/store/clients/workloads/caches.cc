// Clients cache counters with CLIENT TRACKING while others raise them (property "caches").
//
// A cached value is stale once a greater one is acknowledged. From then on the node has one second to invalidate the
// key, or to have everything dropped. Faults slow clocks down, so that second is measured by the node's own uptime.
// Dropping everything all the time would pass, so at rest the audit demands a message with the key, from each node.
#include <fmt/format.h>

#include <map>

#include "core/base/store_probes.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

// A connection that reads, and one that gets its invalidations.
class ClientCache {
 public:
  static constexpr uint64_t kModes = 4;

  ClientCache(Caller& reader, Caller listener) : reader_(reader), listener_(std::move(listener)) {}

  Result<void> turn_on(uint64_t mode) {
    const std::string id = std::to_string(TRY(listener_.call({"CLIENT", "ID"})).integer);
    TRY(listener_.call({"SUBSCRIBE", "__redis__:invalidate"}));
    const Words options[kModes] = {{}, {"NOLOOP"}, {"OPTIN"}, {"BCAST", "PREFIX", "cached"}};
    Words command{"CLIENT", "TRACKING", "ON", "REDIRECT", id};
    command.insert(command.end(), options[mode].begin(), options[mode].end());
    opts_in_ = mode == 2;
    // The node may be too old or too small, or may have restarted between the two connections.
    if (is_error(TRY(reader_.call(command, {.error = ""})))) return fail(ErrorCode::kUnavailable, reader_.last_reply());
    return {};
  }

  // Earlier messages do not count for this value.
  Result<void> read(const std::string& key) {
    TRY(take_messages());
    if (opts_in_) TRY(reader_.call({"CLIENT", "CACHING", "YES"}));
    values[key] = std::strtoll(TRY(reader_.call({"GET", key})).text.c_str(), nullptr, 10);
    return {};
  }

  Result<void> take_messages() {
    for (const protocol::Reply& got : TRY(sim::take_messages(listener_))) {
      if (is_null(got.elements.at(2))) values.clear();
      for (const std::string& key : texts_of(got.elements[2])) named_keys += values.erase(key);
    }
    return {};
  }

  std::map<std::string, int64_t> values;
  size_t named_keys = 0;  // that were invalidated by name

 private:
  Caller& reader_;
  Caller listener_;
  bool opts_in_ = false;
};

class Caches final : public Workload {
 public:
  const char* property() const override { return "caches"; }

  Result<void> act(Turn& turn, Caller& caller) override { return raise(turn, caller, any_key(turn)); }

  Result<void> attend(Turn& turn, Caller& /*caller*/) override {
    constexpr int kMostLooks = 40;
    const auto machine = static_cast<uint32_t>(1 + turn.draw(turn.nodes.size()));
    if (turn.nodes.is_off(machine)) return {};
    Caller reader = TRY(turn.connect(machine));
    ClientCache cache(reader, TRY(turn.connect(machine)));
    TRY(cache.turn_on(turn.draw(ClientCache::kModes)));
    for (uint64_t left = 1 + turn.draw(kKeys); left > 0; --left) TRY(cache.read(any_key(turn)));
    std::map<std::string, int64_t> stale_since_s;
    for (int looks = 0; looks < kMostLooks && !cache.values.empty(); ++looks) {
      sleep_for(turn.env, 250ms);
      const std::map<std::string, int64_t> known = acknowledged_;
      const int64_t now_s = TRY(uptime_s(reader));
      TRY(cache.take_messages());
      for (const auto& [key, value] : cache.values) {
        if (!known.contains(key) || known.at(key) <= value) continue;
        if (now_s >= stale_since_s.try_emplace(key, now_s).first->second + 2)
          return corrupt("a client of n{} still caches {} = {} over a second after the value {} was acknowledged",
                         machine, key, value, known.at(key));
      }
    }
    if (cache.named_keys > 0) turn.world.trace().note(Probe::cached_key_invalidated);
    return {};
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    // The same in each attempt; otherwise a mode that works would hide one that does not.
    const uint64_t mode = turn.world.fate().between(0, ClientCache::kModes - 1, Choice::kClient, turn.client, 31);
    Caller writer = TRY(turn.connect_to_one_of(machines));
    for (const uint32_t machine : machines) {
      Caller reader = TRY(turn.connect(machine));
      ClientCache cache(reader, TRY(turn.connect(machine)));
      if (const Result<void> on = cache.turn_on(mode); !on)
        return reader.last_reply().contains("needs cluster version") ? Result<void>() : on;
      const std::string key = any_key(turn);
      TRY(cache.read(key));
      TRY(raise(turn, writer, key));
      for (int looks = 0; looks < 40 && !cache.values.empty(); ++looks) {
        sleep_for(turn.env, 50ms);
        TRY(cache.take_messages());
      }
      if (cache.named_keys == 0)
        return fail(ErrorCode::kUnavailable, fmt::format("n{} does not invalidate {} by its name", machine, key));
    }
    turn.world.trace().note(Probe::caches_audited);
    return {};
  }

 private:
  static constexpr uint64_t kKeys = 12;

  static std::string any_key(Turn& turn) { return fmt::format("cached{}", turn.draw(kKeys)); }

  // By a command, a script or a transaction.
  Result<void> raise(Turn& turn, Caller& caller, const std::string& key) {
    const uint64_t way = turn.draw(3);
    const protocol::Reply reply = TRY(way == 0   ? caller.call({"INCR", key})
                                      : way == 1 ? caller.call({"EVAL", "return redis.call('INCR', KEYS[1])", "1", key})
                                                 : caller.transact({{"INCR", key}}));
    acknowledged_[key] = std::max(acknowledged_[key], way == 2 ? reply.elements.at(0).integer : reply.integer);
    return {};
  }

  std::map<std::string, int64_t> acknowledged_;
};

}  // namespace

std::unique_ptr<Workload> make_caches() { return std::make_unique<Caches>(); }

}  // namespace mneme::sim
