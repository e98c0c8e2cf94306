#include "core/service/clients/command_stats.h"

#include <algorithm>

namespace mneme::node {

void CommandCounts::count_error(std::string_view reply) {
  static constexpr std::string_view kRefusals[] = {"-CLUSTERDOWN ", "-CROSSSLOT ", "-LOADING ", "-MOVED ",
                                                   "-NOAUTH ",      "-NOPERM ",    "-OOM ",     "-TRYAGAIN "};
  const bool is_refusal = std::ranges::any_of(kRefusals, [&](std::string_view one) { return reply.starts_with(one); });
  ++(is_refusal ? rejected : failed);
}

CommandCounts& CommandStats::named(std::string_view name) {
  std::unique_ptr<CommandCounts>& counts = by_name_[name];
  if (!counts) counts = std::make_unique<CommandCounts>();
  return *counts;
}

}  // namespace mneme::node
