// Each client has a Mixer (property "data types"), and takes new keys when that is lost. The keys of some
// mixers have no hash tag, so their transactions, scripts and commands on several keys borrow.
#include <fmt/format.h>

#include "core/base/hash.h"
#include "sim/store/clients/mixer/mixer.h"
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
    const Mixer::Client client{turn.env, caller, [&] { return turn.connect_anywhere(); }};
    if (keys) TRY(keys->catch_up(client));
    if (!keys || keys->is_lost()) {
      const uint64_t seed = fold(mix(turn.key), keys ? turn.nth : 0);
      const bool is_spread = may_borrow_ && mix(seed + 1) % 3 == 0;
      keys.emplace(turn.world, turn.env.tuning, (is_spread ? "" : "{") + turn.name() + "}", seed,
                   types::Generator::Server{.is_sharded = is_spread});
    }
    return keys->turn(client, turn.bits);
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    Caller caller = TRY(turn.connect_to_one_of(machines));
    const uint32_t other = machines[turn.draw(machines.size())];
    const Mixer::Client client{turn.env, caller, [&] { return turn.connect(other); }};
    for (auto& [number, keys] : of_client_) {
      TRY(keys->catch_up(client));
      if (!keys->is_lost()) TRY(keys->audit(client));
    }
    const Result<void> further = go_on(turn, client);
    return is_corrupt(further) ? further : Result<void>();
  }

 private:
  // Faults make most planned operations fail, so the audit adds some on the same keys. Only their replies are judged.
  Result<void> go_on(Turn& turn, const Mixer::Client& client) {
    constexpr size_t kOperations = 30;
    for (auto& [number, keys] : of_client_)
      for (size_t i = 0; i < kOperations / of_client_.size() && !keys->is_lost(); ++i)
        TRY(keys->turn(client, turn.draw(UINT64_MAX),
                       /*lets_keys_expire=*/false));
    return {};
  }

  const bool may_borrow_;
  std::map<uint32_t, std::optional<Mixer>> of_client_;
};

}  // namespace

std::unique_ptr<Workload> make_data_types(bool may_borrow) { return std::make_unique<DataTypes>(may_borrow); }

}  // namespace mneme::sim
