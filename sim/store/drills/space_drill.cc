// The drill of a full disk. In each round a node stores values, and another program takes the disk's last byte and
// never gives it back. The node may crash before each of the following steps, and must start again.
//
//   - The node refuses writes, and still saves a checkpoint, as a backup needs.
//   - After most keys are deleted, the node accepts writes again, and the other keys have their values. That holds
//     also if the client deletes or saves faster than the node merges.
#include <fmt/format.h>

#include "core/node/node.h"
#include "sim/store/clients/workloads/caller.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/model/history.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

class SpaceDrill {
 public:
  explicit SpaceDrill(ToolMachine& machine) : machine_(machine) {
    // With many shards, each has several files, so that their merges together would need more room than the reserve.
    const bool is_large = machine.draw(0, 1) == 0;
    keys_ = is_large ? 512 : 64;
    // A tombstone has its key, so with long keys the deletions need more room than the reserve. With the longest, a
    // flush is twice as large as the runs in memory.
    if (is_large && machine.draw(0, 1) == 0)
      key_bytes_ = machine.draw(0, 1) == 0 ? kEntryBytes / 4 : kEntryBytes / 2 - 8;
    tuning_.file_bytes = is_large ? 64 * limits::kKiB : 16 * limits::kKiB << machine.draw(0, 2);
    config_.listen = {machine.name(), 7000};
    config_.request_timeout = config_.client_silence = kPatience;
    config_.shards = static_cast<uint32_t>(machine.draw(1, is_large ? 8 : 2));
    config_.segment_bytes = (is_large ? 256 : 32) * limits::kKiB;
    config_.checkpoint_log_bytes = 32 * limits::kKiB << machine.draw(0, 4);
  }

  Result<void> run() {
    constexpr std::array kSteps{&SpaceDrill::fill, &SpaceDrill::check_full, &SpaceDrill::delete_keys,
                                &SpaceDrill::check_recovered};
    install(machine_.disk(), {});
    for (size_t next = 0; next < kSteps.size();) {
      const size_t end = machine_.draw(next + 1, kSteps.size());
      TRY(machine_.run([&](Env& own) {
        Env env = with_tuning(own, tuning_);
        return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
          scope.spawn_daemon("lone node", [&] { return node::run_node(env, config_); });
          TRY(await(env, {"INFO", "consensus"}, fmt::format("cluster_version:{}", config_.cluster_version)));
          TRY(await(env, {"EXISTS", "a", "b"}, ":0"));
          for (; next < end; ++next) TRY((this->*kSteps[next])(env));
          return {};
        });
      }));
      machine_.crash(machine_.draw_crash());
    }
    return {};
  }

 private:
  static constexpr Duration kPatience = 30s;
  static constexpr uint64_t kMaxTries = 64;
  static constexpr uint64_t kKeptShare = 8;
  static constexpr size_t kEntryBytes = 4000;  // The size of a value and two copies of its key.

  // Compression does not shorten the text.
  static std::string noise(uint64_t seed, size_t bytes) {
    std::string text;
    while (text.size() < bytes) Writer(text).u64(mix(seed * kEntryBytes + text.size()));
    return text;
  }
  std::string key_of(uint64_t number) const { return noise(2 * number, key_bytes_); }
  std::string value_of(uint64_t number) const { return noise(2 * number + 1, kEntryBytes - 2 * key_bytes_); }

  Result<Caller> connect(Env& env) { return Caller::open(env, machine_.world(), config_.listen, kPatience); }

  // Repeats the command until its reply contains `wanted`.
  Result<void> await(Env& env, const Words& command, std::string_view wanted) {
    std::string last;
    for (Duration pause = 20ms; pause < kPatience; pause *= 2) {
      sleep_for(env, pause);
      const auto reply = ask_once(env, config_.listen, kPatience, command);
      if (reply && reply->contains(wanted)) return {};
      last = reply ? shown_reply(*reply) : reply.error().message;
    }
    return corrupt("{} still gets {} instead of {}", command[0], last, wanted);
  }

  Result<void> fill(Env& env) {
    Caller caller = TRY(connect(env));
    for (uint64_t number = 0; number < keys_; ++number) TRY(caller.call({"SET", key_of(number), value_of(number)}));
    sleep_for(env, 7s);  // an idle node adapts its reserve every five seconds
    machine_.tell("another program takes the last byte of the disk");
    machine_.disk().failures.space = machine_.disk().bytes_used();
    return {};
  }

  // The node may find some room first, such as old segments of its log.
  Result<void> check_full(Env& env) {
    Caller caller = TRY(connect(env));
    for (uint64_t tries = 0; tries < kMaxTries; ++tries) {
      machine_.disk().failures.space = machine_.disk().bytes_used();
      sleep_for(env, 200ms);
      if (!caller.call({"SET", "a0", "1"})) break;
    }
    if (!caller.last_reply().starts_with("-OOM disk full"))
      return corrupt("SET on a full disk gets {}", shown_reply(caller.last_reply()));
    return await(env, {"SAVE"}, "+OK");
  }

  Result<void> delete_keys(Env& env) {
    Caller caller = TRY(connect(env));
    is_flushed_ = machine_.draw(0, 2) == 0;
    if (is_flushed_) TRY(caller.call({"FLUSHALL"}));
    const bool saves_each = machine_.draw(0, 1) == 0;   // makes files of a single tombstone
    const uint64_t pause_at = machine_.draw(0, keys_);  // so that merges begin which free little
    for (uint64_t number = 0; number < keys_ && !is_flushed_; ++number) {
      if (number == pause_at) sleep_for(env, 3s);
      if (number % kKeptShare == 0) continue;
      TRY(caller.call({"DEL", key_of(number)}));
      if (saves_each) TRY(caller.call({"BGSAVE"}));
    }
    return {};
  }

  Result<void> check_recovered(Env& env) {
    for (uint64_t number = keys_; number < keys_ + keys_ / kKeptShare; ++number)
      TRY(await(env, {"SET", key_of(number), value_of(number)}, "+OK"));
    Caller caller = TRY(connect(env));
    for (uint64_t number = 0; number < keys_; ++number) {
      const protocol::Reply reply = TRY(caller.call({"GET", key_of(number)}));
      const bool is_kept = !is_flushed_ && number % kKeptShare == 0;
      if (is_kept ? reply.text != value_of(number) : !is_null(reply)) return corrupt("key {} is wrong", number);
    }
    return {};
  }

  ToolMachine& machine_;
  Tuning tuning_;
  node::Config config_;
  uint64_t keys_ = 0;
  size_t key_bytes_ = 8;
  bool is_flushed_ = false;
};

}  // namespace

Result<void> drill_space(ToolMachine& machine, uint64_t rounds) {
  for (; rounds > 0; --rounds) {
    TRY(SpaceDrill(machine).run());
    machine.disk().failures.space = UINT64_MAX;
  }
  return {};
}

}  // namespace mneme::sim
