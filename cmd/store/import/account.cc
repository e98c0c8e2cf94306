#include "cmd/store/import/account.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/common/common.h"
#include "core/base/printable.h"

namespace mneme::cmd::importing {

void Account::Flaws::add(Flaw flaw) {
  constexpr size_t kShownKeyBytes = 200;
  if (++count > kMaxListed) return;
  show_progress("");
  warn(fmt::format("key '{}' of database {} {}: {}", printable(flaw.key, kShownKeyBytes), flaw.database, verb,
                   flaw.reason));
  if (count == kMaxListed) warn("further such keys are only counted");
  listed.push_back(std::move(flaw));
}

void Account::Flaws::add_once(Flaw flaw) {
  if (std::ranges::none_of(listed,
                           [&](const Flaw& one) { return one.database == flaw.database && one.key == flaw.key; }))
    add(std::move(flaw));
}

}  // namespace mneme::cmd::importing
