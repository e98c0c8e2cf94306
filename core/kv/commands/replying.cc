#include "core/kv/commands/replying.h"

#include <vector>

#include "core/kv/table/reply_charges.h"

namespace mneme::kv {

std::unexpected<Error> rejected(std::string_view text) { return fail(ErrorCode::kInvalid, std::string(text)); }

std::unexpected<Error> rejected_as(std::string_view reply) { return rejected(reply.substr(1, reply.size() - 3)); }

std::string quoted_word(std::string_view word) {
  constexpr size_t kMaxBytes = 1024;
  std::string text = "'";
  append_shown(text, word, kMaxBytes);
  return text + "'";
}

std::unexpected<Error> rejected_subcommand(std::string_view container, Args args) {
  return rejected(fmt::format("ERR unknown subcommand or wrong number of arguments for {}. Try {} HELP.",
                              quoted_word(args[1]), container));
}

Result<int64_t> checked_integer(std::string_view text, std::string_view error) {
  if (const std::optional<int64_t> number = parse_integer(text)) return *number;
  return rejected(error);
}

Result<std::optional<Value>> checked_string(const std::optional<Value>& found) {
  if (found && !is_string(found->kind)) return rejected(kWrongType);
  return found;
}

Result<void> check_reply_size(const std::string& out, ReplyBound bound) {
  if (bound.holds(out)) return {};
  pay_for_discarded_reply(*bound.meter, bound.max_bytes);
  return rejected(kReplyTooLong);
}

Result<void> WorkLimit::spend(uint64_t work) {
  store_.meter.spend(work);
  if (store_.meter.priced() - before_ > store_.tuning->command_work)
    return rejected("ERR command exceeds maximum allowed work, ask for less at once");
  store_.meter.check();
  return {};
}

void insert_header(std::string& out, size_t begin, void (*put)(std::string&, size_t), size_t size) {
  std::string header;
  put(header, size);
  out.insert(begin, header);
}

void list_subcommands(node::Server& /*server*/, node::Client& /*client*/, Args args, std::string& out) {
  put_subcommands(out, store_commands(), args[0]);
}

void put_subcommands(std::string& out, const CommandTable& table, std::string_view container) {
  const auto in_upper_case = [](std::string_view name) {
    std::string upper;
    for (const char c : name) upper += c >= 'a' && c <= 'z' ? static_cast<char>(c - ('a' - 'A')) : c;
    return upper;
  };
  std::vector<std::string> lines{in_upper_case(container) + " <subcommand> [<arg> ...]. Subcommands are:"};
  for (const CommandSpec* spec : table.all()) {
    const size_t bar = spec->name.find('|');
    if (bar == std::string_view::npos || !equals_ignoring_case(container, spec->name.substr(0, bar))) continue;
    lines.push_back(in_upper_case(spec->name.substr(bar + 1)));
    lines.push_back(fmt::format("    {}.", spec->summary));
  }
  protocol::put_array(out, lines.size());
  for (const std::string& line : lines) protocol::put_simple(out, line);
}

}  // namespace mneme::kv
