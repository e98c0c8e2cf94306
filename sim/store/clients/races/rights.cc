#include "sim/store/clients/races/rights.h"

#include <algorithm>

namespace mneme::sim::races {

Violation judge_rights(const History& history, std::string_view user, bool has_one_node) {
  const Words revoking{"ACL", "SETUSER", std::string(user), "-@write"};
  const auto revocation =
      std::ranges::find_if(history.units, [&](const Unit& unit) { return unit.commands[0].words == revoking; });
  const bool was_sent = revocation != history.units.end();
  for (const Unit& unit : history.units) {
    const bool may_be_denied = was_sent && unit.is_limited && revocation->called < unit.returned;
    const bool must_be_denied = may_be_denied && has_one_node && revocation->outcome == ClientOutcome::kOk &&
                                revocation->returned < unit.called;
    for (size_t at = 0; at < unit.commands.size(); ++at) {
      const Command& command = unit.commands[at];
      const protocol::Reply* reply = unit.outcome == ClientOutcome::kOk ? &unit.replies[at] : nullptr;
      const bool has_error = reply != nullptr && reply->kind == protocol::Reply::Kind::kError;
      if (!may_be_denied && (unit.was_denied || (has_error && is_denial(reply->text))))
        return fmt::format("{} is denied to a user who has all rights", shown(command.words));
      if (must_be_denied && reply != nullptr && !has_error && command.row->is(kv::kWrite) &&
          command.row->group != "scripting")
        return fmt::format("{} succeeds after its user has lost the right to write", shown(command.words));
    }
  }
  return {};
}

}  // namespace mneme::sim::races
