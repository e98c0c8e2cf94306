#include "sim/check/models/transaction.h"

#include <algorithm>

namespace mneme::check {
namespace {

std::optional<std::vector<ListAccess>> accesses_in(const Data& transaction) {
  if (!transaction.is_list()) return std::nullopt;
  const std::vector<Data> steps = transaction.elements();
  std::vector<ListAccess> accesses;
  accesses.reserve(steps.size());
  for (const Data& one : steps) {
    std::vector<Data> words = one.elements();
    if (words.size() != 3) return std::nullopt;
    const std::string name = words[0].text();
    const bool appends = name == "append" || name == ":append";
    const bool reads = name == "r" || name == ":r";
    if (reads && words[2].is_null()) words[2] = Data::list({});
    if (!appends && !(reads && words[2].is_list())) return std::nullopt;
    accesses.push_back({appends, std::move(words[1]), std::move(words[2])});
  }
  return accesses;
}

bool is_same_request(const ListAccess& a, const ListAccess& b) {
  return a.appends == b.appends && a.key == b.key && (!a.appends || a.data == b.data);
}

}  // namespace

std::optional<std::vector<ListAccess>> accesses_of(const ModelOperation& op) {
  if (op.op != "txn") return std::nullopt;
  auto asked = accesses_in(op.value);
  if (!asked || !op.ok() || (op.result.is_null() && std::ranges::all_of(*asked, &ListAccess::appends))) return asked;
  auto done = accesses_in(op.result);
  if (!done || !std::ranges::equal(*asked, *done, is_same_request)) return std::nullopt;
  return done;
}

}  // namespace mneme::check
