#include "sim/guest/clients/history.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <nlohmann/json.hpp>

#include "core/base/bytes.h"

namespace mneme::sim::guest {

namespace {

// Returns null if the field is missing or not a string.
const std::string* text_field(const nlohmann::json& object, const char* name) {
  return object.contains(name) ? object[name].get_ptr<const std::string*>() : nullptr;
}

}  // namespace

Result<void> PrintedHistory::add(uint32_t client, std::string_view line, WorldTime now) {
  constexpr int kMaxDepth = 16;
  if (!line.starts_with('{')) return {};
  bool is_too_deep = false;
  const auto keeps = [&](int depth, auto, auto&) { return !(is_too_deep |= depth > kMaxDepth); };
  nlohmann::json fields = nlohmann::json::parse(line, keeps, false);
  const std::string* op = text_field(fields, "op");
  if (is_too_deep || !fields.is_object() || (fields.contains("op") ? !op : !open_.contains(client)))
    return fail(ErrorCode::kInvalid, fmt::format("c{} printed {:?}, which is neither a call nor the end of one", client,
                                                 line.substr(0, 80)));
  if (op) {
    clients_[client].called = activity_of(*op).called = now;
    has_queue_ |= *op == "enqueue" || *op == "dequeue";
    fields.update({{"client", client}, {"call", positions_++}, {"call_ns", now}});
    open_[client] = operations_.size();
    operations_.push_back(fields.dump());
    return {};
  }
  std::string& stored = operations_[open_.extract(client).mapped()];
  nlohmann::json operation = nlohmann::json::parse(stored);
  fields.update({{"return", positions_++}, {"return_ns", now}});
  operation.update(fields);
  stored = operation.dump();
  if (operation["failed"] == true) return {};
  const std::string& name = *text_field(operation, "op");
  const WorldTime called = clients_[client].called;
  if (name == "read" || name == "drain" || (name == "dequeue" && operation["result"].is_null()))
    last_full_read_ = std::max(last_full_read_, called);
  succeeded(client, name, text_field(operation, "key"), called, now);
  return {};
}

PrintedHistory::Activity& PrintedHistory::activity_of(std::string_view op) {
  return op == "get" || op == "read" || op == "dequeue" || op == "drain" ? reads_ : writes_;
}

void PrintedHistory::succeeded(uint32_t client, std::string_view op, const std::string* key, WorldTime called,
                               WorldTime now) {
  Activity& activity = activity_of(op);
  activity.succeeded = std::max(activity.succeeded, called);
  clients_[client].succeeded = called;
  if (!key) return;
  Key& times = keys_[*key];
  if (&activity == &reads_)
    times.read = std::max(times.read, called);
  else
    times.written = std::min(times.written, now);
}

std::vector<std::string> PrintedHistory::unread_keys(WorldTime written, WorldTime read) const {
  std::vector<std::string> unread;
  for (const auto& [key, times] : keys_)
    if (times.written < written && times.read < std::max(times.written, read)) unread.push_back(key);
  return unread;
}

std::string PrintedHistory::jsonl() const { return fmt::format("{}\n", fmt::join(operations_, "\n")); }

std::string call_line(const std::string& key, const std::optional<std::string>& value) {
  nlohmann::json call{{"op", value ? "set" : "get"}, {"key", key}};
  if (value) call["value"] = *value;
  return call.dump();
}

std::string result_line(const std::optional<std::string>& value) {
  nlohmann::json result;
  if (value && std::ranges::all_of(*value, [](unsigned char c) { return c < 0x80; }))
    result = *value;
  else if (value)
    result["hex"] = fmt::format("{:02x}", fmt::join(as_bytes(*value), ""));
  return nlohmann::json{{"result", result}}.dump();
}

}  // namespace mneme::sim::guest
