// Reads and writes a ModelHistory as JSON lines; see files.h.
#include <fmt/format.h>

#include <algorithm>

#include "sim/check/edn.h"
#include "sim/check/file_text.h"
#include "sim/check/json_text.h"
#include "sim/check/models/catalog.h"
#include "sim/check/models/files.h"
#include "sim/check/positions.h"

namespace mneme::check {
namespace {

bool is_blank_line(std::string_view line) { return line.find_first_not_of(" \t\r") == std::string_view::npos; }

// The fields of one line. Null counts as left out. Errors name no line.
class LineFields {
 public:
  static Result<LineFields> parse(std::string_view line) {
    if (line.size() > kMaxEntryBytes) return entry_too_large();
    TRY(measure_json(line));
    const std::string edn = TRY(json_to_edn(line));
    if (!edn.starts_with('{')) return fail(ErrorCode::kInvalid, "not a JSON object");
    LineFields fields;
    for (EdnReader reader(std::string_view(edn).substr(1)); reader.skip_blanks() && !reader.rest().starts_with('}');) {
      std::string name = edn_string(TRY(reader.read()));
      Data value = Data::from_edn(TRY(reader.read()));
      fields.left_.emplace_back(std::move(name), std::move(value));
    }
    return fields;
  }

  Data take(std::string_view name) {
    const auto field = std::ranges::find(left_, name, &Data::Members::value_type::first);
    if (field == left_.end()) return {};
    Data value = std::move(field->second);
    std::swap(*field, left_.back());
    left_.pop_back();
    return value;
  }
  std::string take_text(std::string_view name) {
    const Data value = take(name);
    return value.is_null() ? "" : value.text();
  }
  Result<std::optional<int64_t>> take_number(std::string_view name, int64_t min_value = 0,
                                             int64_t max_value = INT64_MAX - 1) {
    const Data value = take(name);
    const std::optional<int64_t> number = value.number();
    if (value.is_null() || (number && *number >= min_value && *number <= max_value)) return number;
    return fail(ErrorCode::kInvalid,
                fmt::format("\"{}\" must be a whole number from {} to {}", name, min_value, max_value));
  }
  Result<bool> take_flag(std::string_view name) {
    const Data value = take(name);
    if (value.is_null() || value == Data(true) || value == Data(false)) return value == Data(true);
    return fail(ErrorCode::kInvalid, fmt::format("\"{}\" must be true or false", name));
  }
  // Fails if a field has not been taken.
  Result<void> finish() const {
    if (left_.empty()) return {};
    return fail(ErrorCode::kInvalid,
                fmt::format("{} is not the name of a field, or is given twice", in_quotes(left_.front().first)));
  }

 private:
  Data::Members left_;
};

Result<void> read_model_header(LineFields& fields, BuiltInModel& model) {
  model.name = fields.take_text("model");
  model.consistency = fields.take_text("consistency");
  model.total = TRY(fields.take_number("total", INT64_MIN, INT64_MAX));
  model.overdrafts = TRY(fields.take_flag("overdrafts"));
  return fields.finish();
}

Result<Place> read_model_operation(LineFields& fields, ModelOperation& op) {
  op.client = static_cast<uint32_t>(TRY(fields.take_number("client", 0, kNoClient - 1)).value_or(0));
  op.op = fields.take_text("op");
  op.key = fields.take_text("key");
  op.value = fields.take("value");
  op.call_ns = TRY(fields.take_number("call_ns")).value_or(kNoTime);
  op.return_ns = TRY(fields.take_number("return_ns")).value_or(kNoTime);
  const int64_t call = TRY(fields.take_number("call")).value_or(-1);
  const int64_t ret = TRY(fields.take_number("return", call + 1)).value_or(-1);
  if (ret >= 0) op.outcome = Outcome::kOk;
  if (TRY(fields.take_flag("failed"))) op.outcome = Outcome::kFailed;
  if (Data result = fields.take("result"); op.ok()) op.result = std::move(result);
  TRY(fields.finish());
  if (op.op.empty() || call < 0) return fail(ErrorCode::kInvalid, "an operation needs \"op\" and \"call\"");
  return Place{call, ret};
}

}  // namespace

Result<ModelFile> parse_model_jsonl(std::string_view text) {
  ModelFile file;
  std::vector<Place> places;
  std::vector<size_t> lines;
  const auto read_line = [&](std::string_view line, size_t number) -> Result<void> {
    LineFields fields = TRY(LineFields::parse(line));
    if (const std::optional<int64_t> version = TRY(fields.take_number("mneme_history", 1))) {
      if (*version > 1) return fail(ErrorCode::kUnsupported, "written by a newer version of Mneme");
      if (!lines.empty()) return fail(ErrorCode::kInvalid, "a second history begins; check each on its own");
      return read_model_header(fields, file.model);
    }
    places.push_back(TRY(read_model_operation(fields, file.history.operations.emplace_back())));
    file.history.operations.back().line = lines.emplace_back(number);
    return {};
  };
  for (size_t number = 1; !text.empty(); ++number) {
    const std::string_view line = take_line(text);
    if (is_blank_line(line)) continue;
    if (const Result<void> read = read_line(line, number); !read) {
      return fail(read.error().code, fmt::format("line {}: {}", number, read.error().message));
    }
  }
  TRY(number_events(file.history, places, lines));
  std::ranges::sort(file.history.operations, {}, &ModelOperation::call);
  return file;
}

bool is_model_jsonl(std::string_view text) {
  while (!text.empty()) {
    const std::string_view line = take_line(text);
    if (is_blank_line(line)) continue;
    Result<LineFields> fields = LineFields::parse(line);
    if (!fields) return false;
    if (fields->take("mneme_history").is_null()) return operation_named(fields->take_text("op")) != nullptr;
    if (const std::string name = fields->take_text("model"); !name.empty()) return !is_register_model(name);
  }
  return false;
}

std::string write_jsonl(const ModelHistory& history, const BuiltInModel& model) {
  std::string out = "{\"mneme_history\":1";
  const auto add_if = [&](bool wanted, std::string_view name, const Data& value) {
    if (wanted) out.append(",\"").append(name).append("\":").append(value.json());
  };
  add_if(!model.name.empty(), "model", model.name);
  add_if(!model.consistency.empty(), "consistency", model.consistency);
  add_if(model.total.has_value(), "total", model.total.value_or(0));
  add_if(model.overdrafts, "overdrafts", true);
  for (const ModelOperation& op : history.operations) {
    out += fmt::format("}}\n{{\"client\":{},\"op\":{}", op.client, Data(op.op).json());
    add_if(!op.key.empty(), "key", op.key);
    add_if(!op.value.is_null(), "value", op.value);
    add_if(true, "call", op.call);
    add_if(op.ret != kForever, "return", op.ret);
    add_if(op.call_ns != kNoTime, "call_ns", op.call_ns);
    add_if(op.return_ns != kNoTime, "return_ns", op.return_ns);
    add_if(op.failed(), "failed", true);
    add_if(!op.result.is_null(), "result", op.result);
  }
  return out + "}\n";
}

}  // namespace mneme::check
