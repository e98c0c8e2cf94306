#include "cmd/store/import/users.h"

#include <fmt/format.h>

#include <sstream>

#include "cmd/common/common.h"
#include "cmd/input/text_file.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd::importing {

namespace {

std::vector<std::string> words_of_rules(std::string_view line) {
  std::istringstream in{std::string(line)};
  return {std::istream_iterator<std::string>(in), {}};
}

// The reply to a refused rule repeats the rule, which may be a password.
std::string without_passwords(const std::string& error, std::span<const std::string> rules) {
  const auto refused =
      std::ranges::find_if(rules, [&](const std::string& rule) { return error.contains("'" + rule + "'"); });
  if (refused == rules.end()) return "the cluster refuses its rules; try them with ACL SETUSER";
  if (refused->starts_with('+') || refused->starts_with('-')) return error;
  return fmt::format("the cluster refuses its rule number {}", refused - rules.begin() + 1);
}

}  // namespace

Result<UserLines> read_acl_file(const std::string& path) {
  const std::string text = TRY(read_text(path, kMaxConfigBytes));
  UserLines lines;
  for (size_t number = 0; const std::string_view line : lines_of(text)) {
    ++number;
    const std::vector<std::string> words = words_of_rules(line);
    if (words.empty() || words[0].starts_with('#')) continue;
    if (words[0] != "user" || words.size() < 2)
      return fail(ErrorCode::kInvalid,
                  fmt::format("{}:{}: a line of an ACL file begins with 'user' and a name", path, number));
    lines.emplace_back(line);
  }
  return lines;
}

UserLines list_users(const Source& source) {
  const auto listed = [&]() -> Result<protocol::Reply> {
    return TRY(source.log_in(source.url().address)).call({"ACL", "LIST"});
  }();
  UserLines lines;
  if (listed)
    for (const protocol::Reply& line : listed->elements) lines.push_back(line.text);
  else if (!listed.error().message.contains("unknown command"))  // Redis 5 has no users
    warn(fmt::format("users are not copied: {}; give --acl-file, or --no-users", listed.error().message));
  return lines;
}

Result<void> create_users(const Job& job, const UserLines& lines) {
  for (const std::string& line : lines) {
    const std::vector<std::string> words = words_of_rules(line);
    if (words.size() < 2 || words[1] == "default") continue;
    const std::string name = printable(words[1], 200);
    if (TRY(job.target.call(0, {"ACL", "GETUSER", words[1]})).kind != protocol::Reply::Kind::kNull) continue;
    const std::span rules = std::span(words).subspan(2);
    std::vector<std::string_view> set{"ACL", "SETUSER", words[1], "reset"};
    set.insert(set.end(), rules.begin(), rules.end());
    // Such a user would open a cluster that has a password.
    const bool is_open =
        std::ranges::any_of(rules, [](const std::string& rule) { return equals_ignoring_case(rule, "nopass"); });
    if (is_open) set.emplace_back("off");
    Commands command;
    command.add(set);
    const protocol::Reply reply = TRY(job.target.exchange(0, command)).front();
    if (is_error(reply))
      warn(fmt::format("the user '{}' is not copied: {}", name, without_passwords(reply.text, rules)));
    else if (is_open)
      warn(fmt::format("the user '{}' needs no password, so it is switched off; ACL SETUSER switches it on", name));
    job.account.users += is_error(reply) ? 0 : 1;
  }
  return {};
}

}  // namespace mneme::cmd::importing
