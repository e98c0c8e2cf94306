#include "sim/guest/printed_history.h"

#include <fmt/format.h>

#include "sim/check/formats.h"

namespace mneme::sim::guest {

Result<void> PrintedHistory::add(uint32_t client, std::string_view line, WorldTime now) {
  constexpr int kMostDepth = 4;
  if (!line.starts_with('{')) return {};
  nlohmann::json fields = nlohmann::json::parse(
      line, [](int depth, auto, auto&) { return depth <= kMostDepth; }, false);
  if (!fields.is_object() || (!fields.contains("op") && !open_.contains(client)))
    return fail(ErrorCode::kInvalid, fmt::format("c{} printed {:?}, which is neither a call nor the end of one", client,
                                                 line.substr(0, 80)));
  if (fields.contains("op")) {
    fields.update({{"client", client}, {"call", positions_++}, {"call_ns", now}});
    open_[client] = operations_.size();
    operations_.push_back(std::move(fields));
  } else {
    fields.update({{"return", positions_++}, {"return_ns", now}});
    operations_[open_.extract(client).mapped()].update(fields);
  }
  return {};
}

Result<check::History> PrintedHistory::history() const {
  std::string lines;
  for (const nlohmann::json& operation : operations_) lines += operation.dump() + "\n";
  auto parsed = check::parse_jsonl(lines);
  if (!parsed) return fail(ErrorCode::kInvalid, "the clients printed no valid history: " + parsed.error().message);
  return parsed;
}

}  // namespace mneme::sim::guest
