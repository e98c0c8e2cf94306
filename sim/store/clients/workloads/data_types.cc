// Each client has a Mixer (property "data types"), and takes new keys when that is lost. The keys of some
// mixers have no hash tag, so their transactions, scripts and commands on several keys borrow.
#include <fmt/format.h>

#include "core/base/hash.h"
#include "sim/store/clients/workloads/mixer.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

class DataTypes final : public Workload {
 public:
  explicit DataTypes(bool may_borrow) : may_borrow_(may_borrow) {}
  const char* property() const override { return "data types"; }
  bool attends() const override { return false; }

  Result<void> act(Turn& turn, Caller& caller) override {
    std::optional<Mixer>& keys = of_client_[turn.client];
    if (keys) TRY(keys->catch_up(caller));
    if (!keys || keys->is_lost()) {
      const uint64_t seed = fold(mix(turn.key), keys ? turn.nth : 0);
      keys.emplace((may_borrow_ && mix(seed + 1) % 3 == 0 ? "" : "{") + turn.name() + "}", seed, false);
    }
    return keys->turn({turn.env, caller, [&] { return turn.connect_anywhere(); }}, turn.bits);
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    Caller caller = TRY(turn.connect_to_one_of(machines));
    for (auto& [client, keys] : of_client_) {
      TRY(keys->catch_up(caller));
      if (!keys->is_lost()) TRY(keys->audit(caller));
    }
    const Result<void> further = go_on(turn, caller, machines);
    return is_corrupt(further) ? further : Result<void>();
  }

 private:
  // Faults make most planned operations fail, so the audit adds some on the same keys. Only their replies are judged.
  Result<void> go_on(Turn& turn, Caller& caller, Machines machines) {
    constexpr size_t kOperations = 30;
    for (auto& [client, keys] : of_client_)
      for (size_t i = 0; i < kOperations / of_client_.size() && !keys->is_lost(); ++i)
        TRY(keys->turn({turn.env, caller, [&] { return turn.connect_to_one_of(machines); }}, turn.draw(UINT64_MAX),
                       /*lets_keys_expire=*/false));
    return {};
  }

  const bool may_borrow_;
  std::map<uint32_t, std::optional<Mixer>> of_client_;
};

}  // namespace

std::unique_ptr<Workload> make_data_types(bool may_borrow) { return std::make_unique<DataTypes>(may_borrow); }

}  // namespace mneme::sim
