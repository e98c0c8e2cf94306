// An administrator changes settings during the faults, pauses clients and asks for checkpoints, through any nodes. None
// of this may change what other clients get, so their oracles judge it.

#include "sim/store/clients/parts.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/generator.h"

namespace mneme::sim {

namespace {

// The events of SET always stay on, because subscribers may be waiting for them.
constexpr std::string_view kChanges =
    "CONFIG SET notify-keyspace-events (E$|E$x|KE$g|KEA|KEAn)|CLIENT PAUSE <1..80> [WRITE]|BGSAVE|"
    "CONFIG SET (slowlog-log-slower-than (0|-1|10000)|slowlog-max-len <0..8>|latency-monitor-threshold <0..2>)";

class SettingChanges final : public RunPart {
 public:
  using RunPart::RunPart;

  void begin() override {
    start("settings", [this](Env& env) { return run(env); });
  }

 private:
  Result<void> run(Env& env) const {
    constexpr uint32_t kClient = 103;
    const int64_t count = options_[KvOption::setting_changes];
    for (uint32_t nth = 0; nth < count; ++nth) {
      const uint64_t bits = world_.fate().draw(Choice::kClient, kClient, nth);
      const WorldTime at =
          time_of(WorldOption::duration) * (int64_t{100} * nth + static_cast<int64_t>(bits % 100)) / (100 * count);
      if (at < world_.now()) continue;  // the previous change has taken too long
      sleep_for(env, Duration(at - world_.now()));
      const ClientStep step{env, world_, nodes_, duration_of(KvOption::request_timeout) + 1s, kClient, nth, bits};
      Result<Caller> caller = step.connect_anywhere();
      if (!caller) continue;
      const auto changed = caller->call(types::Generator("", bits, {}).words_of(kChanges), {.error = ""});
      if (is_corrupt(changed)) return error_of(changed);
    }
    return {};
  }
};

}  // namespace

PartPtr make_setting_changes(KvCluster& cluster) { return std::make_unique<SettingChanges>(cluster); }

}  // namespace mneme::sim
