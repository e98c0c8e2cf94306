// Reads and writes Mneme's own history format, which formats.h describes.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/base/printable.h"
#include "sim/check/file_text.h"
#include "sim/check/formats.h"
#include "sim/check/json_text.h"
#include "sim/check/positions.h"

namespace mneme::check {
namespace {

using Json = nlohmann::json;

constexpr std::array<std::pair<std::string_view, Kind>, 9> kOps = {{{"get", Kind::kGet},
                                                                    {"set", Kind::kSet},
                                                                    {"delete", Kind::kDelete},
                                                                    {"cas", Kind::kCas},
                                                                    {"incr", Kind::kIncr},
                                                                    {"append", Kind::kAppend},
                                                                    {"setnx", Kind::kSetNx},
                                                                    {"getset", Kind::kGetSet},
                                                                    {"expire", Kind::kExpire}}};

std::unexpected<Error> invalid(std::string what) { return fail(ErrorCode::kInvalid, std::move(what)); }

int hex_digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

Result<std::string> bytes_of(const Json& json, const char* name) {
  if (json.is_string()) return json.get<std::string>();
  if (!json.is_object() || json.size() != 1 || !json.contains("hex") || !json["hex"].is_string()) {
    return invalid(fmt::format("\"{}\" must be a string or {{\"hex\": \"...\"}}", name));
  }
  const auto& digits = json["hex"].get_ref<const std::string&>();
  std::string out;
  for (size_t i = 0; i + 1 < digits.size(); i += 2) {
    int high = hex_digit(digits[i]);
    int low = hex_digit(digits[i + 1]);
    if (high < 0 || low < 0) return invalid(fmt::format("\"{}\" must have only hex digits", name));
    out += static_cast<char>(high * 16 + low);
  }
  if (digits.size() % 2 != 0) return invalid(fmt::format("\"{}\" has an odd number of hex digits", name));
  return out;
}

Result<ValueId> value_of(const Json& json, const char* name, History& history) {
  if (json.is_null()) return kAbsent;
  return history.value(TRY(bytes_of(json, name)));
}

Result<int64_t> integer_of(const Json& line, const char* name, int64_t least) {
  auto at = line.find(name);
  if (at == line.end() || !at->is_number_integer()) return invalid(fmt::format("\"{}\" must be a whole number", name));
  if (at->is_number_unsigned() && at->get<uint64_t>() > INT64_MAX)
    return invalid(fmt::format("\"{}\" is too large", name));
  auto number = at->get<int64_t>();
  if (number < least) return invalid(fmt::format("\"{}\" must not be below {}", name, least));
  return number;
}

Result<Reply> reply_of(const Json& line, Kind kind, History& history) {
  auto at = line.find("result");
  if (at == line.end()) return Reply::nothing();
  if (at->is_boolean()) {
    if (kind != Kind::kDelete && kind != Kind::kCas && kind != Kind::kSetNx) {
      return invalid("the reply to this \"op\" is not true or false");
    }
    return Reply::yes(at->get<bool>());
  }
  if (at->is_number_integer()) {
    if (kind != Kind::kIncr && kind != Kind::kAppend) return invalid("the reply to this \"op\" is not a number");
    return Reply::count(TRY(integer_of(line, "result", INT64_MIN)));
  }
  if (at->is_object() && at->contains("error")) {
    if (kind != Kind::kIncr) return invalid("this \"op\" has no \"error\"");
    if ((*at)["error"] == "not_an_integer") return Reply::error(ReplyKind::kNotAnInteger);
    if ((*at)["error"] == "overflow") return Reply::error(ReplyKind::kOverflow);
    return invalid("\"error\" must be \"not_an_integer\" or \"overflow\"");
  }
  if (kind != Kind::kGet && kind != Kind::kGetSet && kind != Kind::kAppend) {
    return invalid("the reply to this \"op\" is not a value");
  }
  return Reply::of(TRY(value_of(*at, "result", history)));
}

Result<void> check_names(const Json& line) {
  static constexpr std::array kNames = {"client", "key",     "op",        "value",  "expected", "by",      "call",
                                        "return", "call_ns", "return_ns", "failed", "result",   "revision"};
  for (const auto& item : line.items()) {
    if (std::ranges::find(kNames, item.key()) == kNames.end()) {
      return invalid(fmt::format("\"{}\" is not the name of a field", printable(item.key(), 40)));
    }
  }
  return {};
}

Result<Place> read_operation(const Json& line, History& history) {
  TRY(check_names(line));
  Operation op;
  if (line.contains("client")) {
    int64_t client = TRY(integer_of(line, "client", 0));
    if (client >= kNoClient) return invalid("\"client\" is too large");
    op.client = static_cast<uint32_t>(client);
  }
  if (!line.contains("key")) return invalid("\"key\" is missing");
  op.key = history.key(TRY(bytes_of(line["key"], "key")));
  auto name = line.find("op");
  auto known = std::ranges::find_if(kOps, [&](const auto& one) { return name != line.end() && *name == one.first; });
  if (known == kOps.end()) {
    return invalid("\"op\" must be get, set, delete, cas, incr, append, setnx, getset or expire");
  }
  op.kind = known->second;
  bool writes = op.kind == Kind::kSet || op.kind == Kind::kAppend || op.kind == Kind::kSetNx ||
                op.kind == Kind::kGetSet || op.kind == Kind::kCas;
  ValueId value = kAbsent;
  if (line.contains("value")) value = TRY(value_of(line["value"], "value", history));
  const bool removes = op.kind == Kind::kCas && line.contains("value");
  if (writes && value == kAbsent && !removes) return invalid("\"value\" must be there, and not null");
  if (op.kind == Kind::kCas) {
    if (!line.contains("expected")) return invalid("\"expected\" is missing");
    op.a = TRY(value_of(line["expected"], "expected", history));
    op.b = value;
  } else {
    op.a = op.kind == Kind::kExpire && !line.contains("value") ? kAnyValue : value;
  }
  if (op.kind == Kind::kIncr) op.amount = TRY(integer_of(line, "by", INT64_MIN));
  Place place{TRY(integer_of(line, "call", 0)), -1};
  if (place.call == INT64_MAX) return invalid("\"call\" is too large");
  if (line.contains("return")) place.ret = TRY(integer_of(line, "return", place.call + 1));
  if (line.contains("call_ns")) op.call_ns = TRY(integer_of(line, "call_ns", 0));
  if (line.contains("return_ns")) op.return_ns = TRY(integer_of(line, "return_ns", 0));
  if (line.contains("revision")) op.revision = static_cast<uint64_t>(TRY(integer_of(line, "revision", 1)));
  if (line.contains("failed") && !line["failed"].is_boolean() && !line["failed"].is_null()) {
    return invalid("\"failed\" must be true or false");
  }
  bool failed = line.contains("failed") && line["failed"] == true;
  Reply reply = TRY(reply_of(line, op.kind, history));
  if (failed) {
    op.outcome = Outcome::kFailed;
  } else if (place.ret >= 0) {
    if (op.kind == Kind::kGet && reply.kind == ReplyKind::kNothing) return invalid("\"result\" of a get is missing");
    op.outcome = Outcome::kOk;
    op.reply = reply.kind;
    op.reply_value = reply.value;
    op.reply_number = reply.number;
  }
  history.operations.push_back(op);
  return place;
}

bool is_utf8(std::string_view bytes) {
  const Json text = std::string(bytes);
  // The library throws on bytes that are not UTF-8. Without exceptions: dump with replacement characters, and see
  // whether the text has changed.
  return Json::parse(text.dump(-1, ' ', false, Json::error_handler_t::replace), nullptr, false) == text;
}

Json json_of(std::string_view bytes) {
  if (is_utf8(bytes)) return std::string(bytes);
  std::string digits;
  for (unsigned char c : bytes) digits += fmt::format("{:02x}", c);
  return {{"hex", digits}};
}

// Errors name no line.
Result<Json> parse_line(std::string_view raw) {
  if (raw.size() > kMaxEntryBytes) return entry_too_large();
  const JsonExtent extent = TRY(measure_json(raw));
  // The library parses and frees without recursion, so deeply nested input cannot overflow the stack.
  Json line = Json::parse(raw, nullptr, false);
  if (line.is_discarded() && !is_utf8(raw)) return invalid("not a JSON object: the text is not UTF-8");
  if (!line.is_object()) return invalid("not a JSON object");
  if (line.size() != extent.members) return invalid("a field is given twice");
  return line;
}

}  // namespace

Result<History> parse_jsonl(std::string_view text) {
  History history;
  std::vector<Place> places;
  std::vector<size_t> lines;
  size_t number = 0;
  bool first = true;
  while (!text.empty()) {
    ++number;
    size_t end = text.find('\n');
    std::string_view raw = text.substr(0, end);
    text.remove_prefix(end == std::string_view::npos ? text.size() : end + 1);
    if (raw.find_first_not_of(" \t\r") == std::string_view::npos) continue;
    Result<Json> parsed = parse_line(raw);
    if (!parsed) return fail(parsed.error().code, fmt::format("line {}: {}", number, parsed.error().message));
    const Json& line = *parsed;
    if (first && line.contains("mneme_history")) {
      if (!line["mneme_history"].is_number()) return error_in_line(number, "\"mneme_history\" must be a number");
      if (line["mneme_history"] != 1) {
        return fail(ErrorCode::kUnsupported, fmt::format("line {}: written by a newer version of Mneme", number));
      }
      Result<ValueId> initial = kAbsent;
      if (line.contains("initial")) initial = value_of(line["initial"], "initial", history);
      if (!initial) return invalid(fmt::format("line {}: {}", number, initial.error().message));
      history.initial = *initial;
      first = false;
      continue;
    }
    first = false;
    Result<Place> place = read_operation(line, history);
    if (!place) return invalid(fmt::format("line {}: {}", number, place.error().message));
    places.push_back(*place);
    lines.push_back(number);
  }
  TRY(number_events(history, places, lines));
  return history;
}

std::string write_jsonl(const History& history) {
  auto value = [&](ValueId id) { return id == kAbsent ? Json() : json_of(history.values.text(id)); };
  std::string out = nlohmann::ordered_json{{"mneme_history", 1}, {"initial", value(history.initial)}}.dump() + "\n";
  for (const Operation& op : history.operations) {
    nlohmann::ordered_json line;
    if (op.client != kNoClient) line["client"] = op.client;
    line["key"] = json_of(history.keys.text(op.key));
    line["op"] = std::ranges::find(kOps, op.kind, [](const auto& one) { return one.second; })->first;
    switch (op.kind) {
      case Kind::kGet:
      case Kind::kDelete: break;
      case Kind::kCas:
        line["expected"] = value(op.a);
        line["value"] = value(op.b);
        break;
      case Kind::kIncr: line["by"] = op.amount; break;
      case Kind::kExpire:
        if (op.a != kAnyValue) line["value"] = value(op.a);
        break;
      case Kind::kSet:
      case Kind::kAppend:
      case Kind::kSetNx:
      case Kind::kGetSet: line["value"] = value(op.a); break;
    }
    line["call"] = op.call;
    if (op.ret != kForever) line["return"] = op.ret;
    if (op.call_ns != kNoTime) line["call_ns"] = op.call_ns;
    if (op.return_ns != kNoTime) line["return_ns"] = op.return_ns;
    if (op.revision != 0) line["revision"] = op.revision;
    if (op.outcome == Outcome::kFailed) line["failed"] = true;
    if (op.outcome == Outcome::kOk) {
      switch (op.reply) {
        case ReplyKind::kNothing: break;
        case ReplyKind::kValue: line["result"] = value(op.reply_value); break;
        case ReplyKind::kNumber: line["result"] = op.reply_number; break;
        case ReplyKind::kYes: line["result"] = true; break;
        case ReplyKind::kNo: line["result"] = false; break;
        case ReplyKind::kNotAnInteger: line["result"] = {{"error", "not_an_integer"}}; break;
        case ReplyKind::kOverflow: line["result"] = {{"error", "overflow"}}; break;
      }
    }
    out += line.dump() + "\n";
  }
  return out;
}

}  // namespace mneme::check
