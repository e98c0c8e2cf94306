// Judges the two rules of loans (core/kv/loans/loan.h) whose breach clients hardly ever see (property "locks"):
//
//   - No shard may give the grant of a lock again, not even a split child. A late RETURN would act twice.
//   - No loan waits for an older one. Timeouts end such a deadlock, so clients would only be slow.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/kv/loans/messages.h"
#include "sim/store/model/shape.h"

namespace mneme::sim {

class LockRules {
 public:
  // Once for each entry, in the order of its log. `locks`: after the entry.
  Violation applied(GroupId group, const raft::Entry& entry, const kv::Locks& locks) {
    const uint64_t grants_before = std::exchange(last_grants_[group], locks.last_grant());
    if (locks.is_idle()) return {};  // a refused LEND leaves a reservation
    for (const auto& [key, lock] : locks.all())
      if (lock.grant > locks.last_grant())
        return fmt::format("{:?} is locked by grant {}, which group {} will give again", key, lock.grant, group);
    for (const std::vector<std::string_view>& args : commands_of(entry)) {
      const auto claim = args[0] == "mneme.lend" ? kv::decode_word<kv::Claim>(args[1]) : std::nullopt;
      if (!claim) continue;
      may_wait_[{claim->loan, group}] |= std::none_of(args.begin() + 2, args.end(), [&](std::string_view key) {
        const kv::Lock* lock = locks.find(key);
        return lock != nullptr && lock->grant <= grants_before && lock->age < claim->age;
      });
    }
    return {};
  }

  Violation waits(const kv::LoanId& loan, GroupId lender) const {
    const auto known = may_wait_.find({loan, lender});
    if (known == may_wait_.end() || known->second) return {};
    return fmt::format("a loan of n{} keeps its locks while it waits for an older one in group {}", loan.coordinator,
                       lender);
  }

 private:
  std::map<GroupId, uint64_t> last_grants_;
  std::map<std::pair<kv::LoanId, GroupId>, bool> may_wait_;  // false: each of its LENDs there has met an older loan
};

}  // namespace mneme::sim
