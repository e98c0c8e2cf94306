// Each client has a Mixer, and takes new keys when the state of its keys becomes unknown. The keys of some mixers have
// no hash tag, so their transactions, scripts and commands on several keys span shards.
#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/store/probes.h"
#include "sim/store/clients/mixer/mixer.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

class OwnKeys final : public Workload {
 public:
  OwnKeys(ClientStyle style, const Options& options, bool may_cross)
      : style_(style),
        may_cross_(may_cross),
        election_timeout_(options[KvOption::election_timeout] * 1ms),
        has_memory_limit_(options[KvOption::memory] != 0),
        has_documents_(options[KvOption::old_entries] == 0) {}

  const char* property() const override {
    return style_ == ClientStyle::kCaches ? "caches" : style_ == ClientStyle::kFunctions ? "functions" : "data types";
  }
  bool attends() const override { return false; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    Owner& owner = owners_.try_emplace(step.client, step).first->second;
    const uint32_t machine = step.any_machine();  // a cache redirects from one connection to another of the same node
    const Mixer::Client client{step.env, caller, [&] { return step.connect(machine); }};
    if (owner.mixer) TRY(owner.mixer->catch_up(client));
    if (!owner.mixer || owner.mixer->is_lost()) take_new_keys(step, owner);
    return owner.mixer->step(client, step.bits);
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    const uint32_t other = machines[step.draw(machines.size())];
    const Mixer::Client client{step.env, caller, [&] { return step.connect(other); }, /*is_at_rest=*/true};
    for (auto& [number, owner] : owners_) {
      Result<void> caught_up = owner.mixer ? owner.mixer->catch_up(client) : Result<void>();
      if (!caught_up && has_memory_limit_ && fails_with(caught_up, ErrorCode::kNoSpace)) continue;
      if (!caught_up) return caught_up;
      TRY(owner.mixer && !owner.mixer->is_lost() ? owner.mixer->audit(client) : owner.library.check(caller));
    }
    if (has_memory_limit_) return {};  // the nodes may refuse writes
    if (!has_gone_on_) {
      has_gone_on_ = true;
      TRY(go_on(step, client));
    }
    for (auto& [number, owner] : owners_) TRY(owner.library.check_dump(caller));
    // The same in each attempt; otherwise a mode that works would hide one that does not.
    const uint64_t mode = step.world.fate().draw(Choice::kClient, step.client, 31);
    for (const uint32_t machine : machines)
      TRY(demand_invalidation_by_name(step.env, [&] { return step.connect(machine); }, caller, mode));
    step.world.trace().note(Probe::caches_audited);
    return {};
  }

 private:
  struct Owner {
    explicit Owner(const ClientStep& step) : library(step.world.trace(), fold(mix(step.client), step.key)) {}

    FunctionLibrary library;
    std::optional<Mixer> mixer;
  };

  void take_new_keys(const ClientStep& step, Owner& owner) {
    const uint64_t seed = fold(mix(step.key), owner.mixer ? step.nth : 0);
    const bool is_spread = may_cross_ && mix(seed + 1) % 3 == 0;
    Mixer& mixer = owner.mixer.emplace(step.world, step.env.tuning, owner.library,
                                       (is_spread ? "" : "{") + step.name() + "}", seed,
                                       types::Generator::Server{.is_sharded = is_spread,
                                                                .has_memory_limit = step.nodes.may_refuse_writes(),
                                                                .has_documents = has_documents_});
    mixer.follow_evictions(step.nodes.evicted_keys());
    // After a restart of all replicas, the leader holds events back for one that may have older ones (PendingEvents).
    mixer.event_delay = std::max(mixer.event_delay, 2 * election_timeout_);
    if (style_ == ClientStyle::kCaches) mixer.preferred = Mixer::Feature::kCache;
    if (style_ == ClientStyle::kFunctions) mixer.preferred = Mixer::Feature::kFunctions;
  }

  // Some promises hold only without faults, so the audit adds a few steps on the same keys.
  Result<void> go_on(ClientStep& step, const Mixer::Client& client) {
    constexpr size_t kSteps = 16;
    for (auto& [number, owner] : owners_)
      for (size_t i = 0; i < kSteps / owners_.size() && !owner.mixer->is_lost(); ++i)
        TRY(owner.mixer->step(client, step.draw(UINT64_MAX)));
    return {};
  }

  const ClientStyle style_;
  const bool may_cross_;
  const Duration election_timeout_;
  const bool has_memory_limit_;
  const bool has_documents_;
  bool has_gone_on_ = false;
  std::map<uint32_t, Owner> owners_;  // Indexed by client.
};

}  // namespace

std::unique_ptr<Workload> make_own_keys(ClientStyle style, const Options& options, bool may_cross) {
  return std::make_unique<OwnKeys>(style, options, may_cross);
}

}  // namespace mneme::sim
