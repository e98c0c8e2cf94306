#include "sim/guest/antithesis/messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

namespace mneme::sim::guest {

namespace {

std::string as_short_line(std::string text, size_t max_bytes) {
  const auto is_control = [](unsigned char c) { return c < ' '; };
  std::ranges::replace_if(text, is_control, ' ');
  if (text.size() <= max_bytes) return text;
  while ((text[max_bytes] & 0xc0) == 0x80) --max_bytes;  // Do not cut within a UTF-8 character.
  return text.substr(0, max_bytes) + "...";
}

// Python writes NaN and Infinity, which JSON lacks. This makes them strings.
std::string with_quoted_non_numbers(std::string_view json) {
  constexpr std::string_view kWords[] = {"NaN", "Infinity", "-Infinity"};
  std::string valid;
  for (bool is_in_string = false; !json.empty();) {
    const auto* word = std::ranges::find_if(kWords, [&](std::string_view one) { return json.starts_with(one); });
    const bool is_word = !is_in_string && word != std::end(kWords);
    const std::string_view token = json.substr(0, is_word ? word->size() : json[0] == '\\' ? 2 : 1);
    valid += is_word ? fmt::format("\"{}\"", token) : token;
    is_in_string ^= token == "\"";
    json.remove_prefix(token.size());
  }
  return valid;
}

std::string text_in(const nlohmann::json& object, const char* name) {
  constexpr size_t kMaxBytes = 500;
  return object.contains(name) && object[name].is_string() ? as_short_line(object[name], kMaxBytes) : "";
}

Result<bool> flag_in(const nlohmann::json& assertion, const char* name) {
  if (assertion.contains(name) && assertion[name].is_boolean()) return assertion[name] == true;
  return fail(ErrorCode::kInvalid, fmt::format("is an assertion whose \"{}\" is neither true nor false", name));
}

std::string place_of(const nlohmann::json& location) {
  std::string place = text_in(location, "file");
  if (!place.empty() && location.contains("begin_line") && location["begin_line"].is_number())
    place += ":" + location["begin_line"].dump();
  const std::string function = text_in(location, "function");
  return place.empty() || function.empty() ? place + function : place + " in " + function;
}

Result<SdkMessage> parse_assertion(const nlohmann::json& fields) {
  constexpr size_t kMaxDetailBytes = 2000;
  SdkMessage message{.kind = SdkMessage::Kind::kAssertion};
  AssertionCount& count = message.assertion;
  count.message = text_in(fields, "message");
  if (count.message.empty()) count.message = text_in(fields, "id");
  if (count.message.empty()) return fail(ErrorCode::kInvalid, "is an assertion without a \"message\"");
  count.must_hit = TRY(flag_in(fields, "must_hit"));
  count.kind = text_in(fields, "assert_type");
  const bool is_about_place = count.kind == "reachability";
  if (!is_about_place && count.kind != "always" && count.kind != "sometimes")
    return fail(ErrorCode::kInvalid, "is an assertion whose \"assert_type\" is not always, sometimes or reachability");
  if (is_about_place) count.kind = count.must_hit ? "reachable" : "unreachable";
  if (!TRY(flag_in(fields, "hit"))) return message;
  const bool is_true = is_about_place ? count.must_hit : TRY(flag_in(fields, "condition"));
  ++(is_true ? count.times_true : count.times_false);
  if (fields.contains("location")) message.place = place_of(fields["location"]);
  if (fields.contains("details") && !fields["details"].empty())
    message.details = as_short_line(fields["details"].dump(), kMaxDetailBytes);
  return message;
}

}  // namespace

Result<SdkMessage> parse_sdk_message(std::string_view json) {
  constexpr int kMaxDepth = 32;  // Deeper values are dropped, because printing recurses.
  if (json.size() > kMaxSdkMessageBytes)
    return fail(ErrorCode::kInvalid, fmt::format("is larger than the limit of {} MiB", kMaxSdkMessageBytes >> 20));
  const auto keeps = [](int depth, auto, auto&) { return depth <= kMaxDepth; };
  nlohmann::json object = nlohmann::json::parse(json, keeps, false);
  if (object.is_discarded()) object = nlohmann::json::parse(with_quoted_non_numbers(json), keeps, false);
  if (!object.is_object()) return fail(ErrorCode::kInvalid, "is no JSON object on one line");
  if (object.contains("antithesis_assert")) return parse_assertion(object["antithesis_assert"]);
  const bool ends_setup =
      object.contains("antithesis_setup") && text_in(object["antithesis_setup"], "status") == "complete";
  return SdkMessage{ends_setup ? SdkMessage::Kind::kSetupComplete : SdkMessage::Kind::kOther};
}

}  // namespace mneme::sim::guest
