#include "sim/store/clients/workloads/workload.h"

#include <fmt/format.h>

#include <ranges>

#include "core/base/hash.h"
#include "core/base/store_probes.h"
#include "sim/world/world.h"

namespace mneme::sim {

uint64_t Turn::draw(uint64_t count) {
  bits = mix(bits + 1);
  return Fate::scale(bits, count);
}

std::string Turn::name() const { return fmt::format("c{}.{}", client, nth); }

Result<Caller> Turn::connect(uint32_t machine) const {
  return Caller::open(env, world, nodes.address(machine), timeout);
}

Result<Caller> Turn::connect_anywhere() const {
  auto machine = static_cast<uint32_t>(1 + Fate::scale(world.choose(Choice::kClient, client, nth, bits), nodes.size()));
  while (nodes.is_off(machine)) --machine;
  return connect(machine);
}

size_t count_blocked(const Turn& turn, Workload::Machines machines, std::string_view name) {
  const std::string named = fmt::format(" name={} ", name);
  size_t blocked = 0;
  for (const uint32_t machine : machines) {
    auto caller = turn.connect(machine);
    if (!caller || !caller->call({"CLIENT", "LIST"})) continue;
    for (const auto characters : std::views::split(caller->last_reply(), '\n')) {
      const std::string_view line(characters.begin(), characters.end());
      if (line.contains(named) && line.contains(" flags=b")) ++blocked;
    }
  }
  if (blocked > 0) turn.world.trace().note(Probe::blocked_client_audited);
  return blocked;
}

Result<void> remove_job(Caller& caller, JobLedger& ledger, const std::string& job, const Caller::Words& command) {
  ledger.begin_removal(job);
  const auto reply = caller.call(command);
  ledger.end_removal(job, outcome_of(reply));
  return reply && reply->integer == 1 ? ledger.removed(job) : error_of(reply);
}

Result<void> call_greedy_script(const Turn& turn, Caller& caller, const Caller::Words& command) {
  if (TRY(caller.call(command, {.error = "exceed"})).kind != protocol::Reply::Kind::kError)
    return fail(ErrorCode::kCorrupt, fmt::format("the script of {} exceeds its budget without an error", turn.name()));
  turn.world.trace().note(Probe::greedy_script_refused);
  return {};
}

}  // namespace mneme::sim
