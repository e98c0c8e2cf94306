#include "core/kv/replies/refusal_messages.h"

#include <algorithm>

#include "core/base/bytes.h"
#include "core/base/text.h"

namespace mneme::kv {

namespace {

// Returns true and sets the numbers of `refusal` if the text is the error message of its reason.
bool parse_error_message(std::string_view error_message, Refusal& refusal) {
  std::string_view pattern = error_message_pattern(refusal.reason);
  for (uint64_t* number : {&refusal.number, &refusal.second_number}) {
    const size_t gap = pattern.find("{}");
    if (gap == std::string_view::npos) break;
    if (!error_message.starts_with(pattern.substr(0, gap))) return false;
    error_message.remove_prefix(gap);
    const auto written = take_whole_number<uint64_t>(error_message);
    if (!written) return false;
    *number = *written;
    pattern.remove_prefix(gap + 2);
  }
  return error_message == pattern;
}

bool makes_clients_retry(std::string_view error) {
  constexpr std::string_view kCodes[] = {"-ASK",   "-CLUSTERDOWN", "-CROSSSLOT", "-EXPIRED",  "-LOADING",
                                         "-MOVED", "-OOM",         "-TRYAGAIN",  "-UNCERTAIN"};
  return std::ranges::count(kCodes, error.substr(0, error.find_first_of(" \r"))) != 0 ||
         error.starts_with("-ERR max number of clients reached") ||
         (error.starts_with("-ERR session ") && error.contains("holds too many replies"));
}

}  // namespace

Refusal refusal_in_reply(std::string_view reply) {
  if (!reply.starts_with('-')) return {};
  const std::string_view error_message = reply.substr(1, reply.find('\r') - 1);
  for (uint8_t reason = 1; reason <= static_cast<uint8_t>(Refusal::kLastReason); ++reason)
    if (Refusal refusal{static_cast<Refusal::Reason>(reason)}; parse_error_message(error_message, refusal))
      return refusal;
  constexpr std::string_view kOfLongFetch = "ERR command exceeded the limit of ";
  return {error_message == kOfLongFetch ? Refusal::kOverMemory : Refusal::kNone};
}

void mark_script_error(std::string& reply) {
  if (reply.starts_with('-') && makes_clients_retry(reply)) reply.insert(1, "ERR script: ");
}

std::string encode_for_session(const UnitReplies& replies, const Rules& rules, size_t max_bytes) {
  std::string kept;
  bool has_own_reply = false;
  for (size_t nth = 0; nth < replies.size(); ++nth) {
    if (kept.size() + sizeof(uint32_t) + replies.text(nth).size() > max_bytes) return {};
    Writer(kept).blob(replies.text(nth));
    has_own_reply |= !replies.refusal(nth);
  }
  if (rules.typed_refusals && has_own_reply && refusal_in_session(kept)) Writer(kept).blob(std::string_view());
  if (kept.size() > max_bytes) return {};
  return kept;
}

// Only these refusals undo a unit that has begun. Any other error message counts as an ordinary reply, since scripts of
// earlier releases may have stored it.
Refusal refusal_in_session(std::string_view kept) {
  if (kept.empty()) return {Refusal::kReplyNotKept};
  for (Reader replies(kept); !replies.at_end();)
    if (const Refusal refusal = refusal_in_reply(replies.blob());
        !refusal.is_over_budget() && !refusal.is(Refusal::kDiskFull))
      return {};
  return refusal_in_reply(Reader(kept).blob());
}

}  // namespace mneme::kv
