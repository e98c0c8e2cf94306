#include "cmd/store/deploy/founders.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/common/flags.h"
#include "cmd/input/values.h"
#include "core/cluster/address.h"

namespace mneme::cmd {

Result<void> take_founders(const node::NodeFlags& flags, node::Config& config) {
  if (flags.founders.empty()) return {};
  const auto mistake = [](std::string_view what) {
    return fail(ErrorCode::kInvalid, fmt::format("--founders {}", what));
  };
  if (flags.id || !flags.cluster.empty()) return mistake("assigns the ids itself; leave out --id and --cluster");
  if (flags.advertise.empty())
    return mistake("needs --advertise HOST:PORT, by which a node knows whether it is one of them");
  if (!config.balance) return mistake("replaces lost nodes by automatic repair; leave out --no-balance");
  if (has_empty_entry(flags.founders)) return mistake("has an empty entry before a comma");
  for (const std::string& text : split_list(flags.founders)) {
    env::Address address = TRY(parse_address_of("--founders", text));
    if (node::is_unspecified(address))
      return mistake(fmt::format("names {}, to which others cannot connect; give an address that they reach", text));
    if (std::ranges::count(config.founders, address) > 0) return mistake(fmt::format("names {} twice", text));
    if (config.founders.size() == limits::kMaxGroupReplicas)
      return mistake(fmt::format("names more than {} nodes; leave some out, which then join", config.founders.size()));
    std::erase(config.join, address);
    config.founders.push_back(std::move(address));
  }
  if (config.founders.empty()) return mistake("names no node; write HOST:PORT,HOST:PORT,HOST:PORT");
  return {};
}

}  // namespace mneme::cmd
