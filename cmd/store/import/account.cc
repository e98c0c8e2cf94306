#include "cmd/store/import/account.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cmd/common/messages.h"
#include "core/base/printable.h"

namespace mneme::cmd::importing {

void Account::Defects::add(Defect defect) {
  constexpr size_t kShownKeyBytes = 200;
  if (++count > kMaxListed) return;
  show_progress("");
  warn(fmt::format("key '{}' of database {} {}: {}", printable(defect.key, kShownKeyBytes), defect.database, verb,
                   defect.reason));
  if (count == kMaxListed) warn("further such keys are only counted");
  listed.push_back(std::move(defect));
}

void Account::Defects::add_once(Defect defect) {
  if (std::ranges::none_of(listed,
                           [&](const Defect& one) { return one.database == defect.database && one.key == defect.key; }))
    add(std::move(defect));
}

}  // namespace mneme::cmd::importing
