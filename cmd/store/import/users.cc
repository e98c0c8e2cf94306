#include "cmd/store/import/users.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <sstream>

#include "cmd/common/messages.h"
#include "cmd/input/text_file.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/client/outcome.h"
#include "core/kv/acl/selector.h"
#include "core/service/admin/commands.h"
#include "core/service/clients/user.h"
#include "core/shard/import_user.h"

namespace mneme::cmd::importing {

namespace {

std::vector<std::string> words_of_rules(std::string_view line) {
  std::istringstream in{std::string(line)};
  return {std::istream_iterator<std::string>(in), {}};
}

void warn_of_user(std::string_view name, std::string_view predicate) {
  show_progress("");
  warn(fmt::format("the user '{}' {}", printable(name, 200), predicate));
}

// The reply to a refused rule repeats the rule, which may be a password.
std::string without_passwords(const std::string& error, std::span<const std::string> rules) {
  const auto refused =
      std::ranges::find_if(rules, [&](const std::string& rule) { return error.contains("'" + rule + "'"); });
  if (refused == rules.end()) return "the cluster refuses its rules; try them with ACL SETUSER";
  if (refused->starts_with('+') || refused->starts_with('-')) return error;
  return fmt::format("the cluster refuses its rule number {}", refused - rules.begin() + 1);
}

// Commands of Mneme, by the beginning of their names, that do the work of a command of the source. A rule that denies
// the source's command must deny them too; otherwise `+@all -set` could write with CAS.
constexpr std::pair<std::string_view, std::string_view> kEquivalents[] = {{"-set", "cas"},
                                                                          {"-set", "mneme.setnum"},
                                                                          {"-get", "mneme.gettyped"},
                                                                          {"-get", "range"},
                                                                          {"-keys", "range"},
                                                                          {"-scan", "range"},
                                                                          {"-delex", "delifeq"},
                                                                          {"-del", "delifeq"},
                                                                          {"-hdel", "hgetdel"},
                                                                          {"-hset", "hsetex"},
                                                                          {"-mset", "msetex"},
                                                                          {"-@string", "range"},
                                                                          {"-restore", "mneme.restore"},
                                                                          {"-sync", "mneme.backup"},
                                                                          {"-psync", "mneme.backup"},
                                                                          {"-cluster", "mneme."},
                                                                          {"-failover", "mneme."},
                                                                          {"-replicaof", "mneme."},
                                                                          {"-shutdown", "mneme."}};

// A rule for a command or category that Mneme lacks neither allows nor denies anything there, so it is left out.
void add_rule(std::string_view rule, std::vector<std::string>& rules, std::string& left_out) {
  const bool is_of_command = rule.starts_with('+') || rule.starts_with('-');
  if (is_of_command && !acl::Selector().apply(rule, &node::commands()))
    left_out += " " + printable(rule, 64);
  else
    rules.emplace_back(rule);
  for (const auto& [denied, prefix] : kEquivalents) {
    if (!equals_ignoring_case(rule, denied)) continue;
    for (const kv::CommandSpec* spec : node::commands().all())
      if (spec->name.starts_with(prefix) && !spec->is(kv::kInternal) && !spec->name.contains('|'))
        rules.push_back("-" + std::string(spec->name));
  }
}

// A selector, such as `(~a +get)`, becomes one word.
std::vector<std::string> translate_rules(std::span<const std::string> words, std::string& left_out) {
  std::vector<std::string> rules;
  std::optional<std::vector<std::string>> selector;
  for (std::string_view word : words) {
    if (!selector && word.starts_with('(')) {
      selector.emplace();
      word.remove_prefix(1);
    }
    const bool ends_selector = selector && word.ends_with(')');
    if (ends_selector) word.remove_suffix(1);
    if (!word.empty()) add_rule(word, selector ? *selector : rules, left_out);
    if (ends_selector) rules.push_back(fmt::format("({})", fmt::join(*std::exchange(selector, {}), " ")));
  }
  if (selector) rules.emplace_back("(");  // so the cluster refuses the user
  return rules;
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

// Each master of a cluster has users of its own.
Result<void> UserCopier::copy(Target& target, const Source& source, const std::vector<env::Address>& masters) {
  if (given_) return copy_given(target);
  UserLines lines;
  for (const env::Address& master : masters) {
    client::Connection server = TRY(source.log_in(master));
    const std::vector<protocol::Reply> replies = TRY(server.exchange(client::Commands().add({"ACL", "LIST"})));
    TRY(server.check_available(replies));
    const protocol::Reply& listed = replies[0];
    if (client::is_error(listed)) {
      given_.emplace();
      const RedisUrl& url = source.url();
      // Redis 5 has only a password.
      if (client::cause_of(listed.text) == client::Cause::kUnknownCommand && url.user.empty()) {
        if (url.password.empty()) return {};
        return copy_lines(target, {fmt::format("user default on #{} ~* &* +@all", acl::hash_password(url.password))});
      }
      warn(fmt::format("users are not copied: {}; give --acl-file, or --no-users",
                       server.refusal(listed.text).error().message));
      account_.lacks_default_rules = true;
      return {};
    }
    for (const protocol::Reply& line : listed.elements) lines.push_back(line.text);
  }
  return copy_lines(target, lines);
}

Result<void> UserCopier::copy_lines(Target& target, const UserLines& lines) {
  std::set<std::string> present;
  for (const std::string& line : lines) {
    const std::vector<std::string> words = words_of_rules(line);
    if (words.size() < 2 || !present.insert(words[1]).second || handled_[words[1]] == line) continue;
    if (std::string left_out; words[1] == "default") {
      default_rules_ = translate_rules(std::span(words).subspan(2), left_out);
      account_.lacks_default_rules = TRY(plan_default(target)).is_needed();
    } else {
      TRY(set_user(target, words[1], std::span(words).subspan(2)));
    }
    handled_[words[1]] = line;
  }
  present.insert("default");
  if (given_) return {};
  if (!has_listed_others_) {
    has_listed_others_ = true;
    const protocol::Reply all = TRY(target.call(0, {"ACL", "USERS"}));
    for (const protocol::Reply& name : all.elements)
      if (!present.contains(name.text) && !account_.users.contains(name.text) && name.text != shard::kImportUser)
        warn_of_user(name.text, "exists only in the cluster, and stays");
  }
  std::erase_if(handled_, [&](const auto& one) { return !present.contains(one.first); });
  std::erase_if(account_.refused_users, [&](const std::string& name) { return !present.contains(name); });
  for (const std::string& name : std::set(account_.users)) {
    if (present.contains(name)) continue;
    TRY(target.call(0, {"ACL", "DELUSER", name}));
    account_.users.erase(name);
    warn_of_user(name, "is deleted, because the source no longer has it");
  }
  return {};
}

Result<DefaultUserPlan> UserCopier::plan_default(Target& target) const {
  if (!default_rules_) return DefaultUserPlan{};
  return plan_default_user(std::vector<std::string_view>(default_rules_->begin(), default_rules_->end()),
                           [&] { return target.call(0, {"ACL", "LIST"}); });
}

Result<void> UserCopier::restrict_default(Target& target) {
  if (!default_rules_) return {};
  DefaultUserPlan plan = TRY(plan_default(target));
  default_rules_.reset();
  show_progress("");
  if (!plan.command.empty()) {
    Commands command;
    command.add(std::vector<std::string_view>(plan.command.begin(), plan.command.end()));
    if (const protocol::Reply reply = TRY(target.exchange(0, command)).front(); is_error(reply))
      plan.refusal = "the user 'default' is not restricted: " + without_passwords(reply.text, plan.command);
    else
      fmt::print(stderr, "{}\n", plan.effect);
  }
  if (!plan.refusal.empty()) warn(plan.refusal);
  account_.lacks_default_rules = !plan.refusal.empty();
  return {};
}

Result<void> UserCopier::set_user(Target& target, const std::string& name, std::span<const std::string> source_rules) {
  if (!account_.users.contains(name) &&
      TRY(target.call(0, {"ACL", "GETUSER", name})).kind != protocol::Reply::Kind::kNull) {
    warn_of_user(name, "exists in the cluster, and stays as it is there; to copy it, delete it first with ACL DELUSER");
    return {};
  }
  std::string left_out;
  const std::vector<std::string> rules = translate_rules(source_rules, left_out);
  std::vector<std::string_view> set{"ACL", "SETUSER", name, "reset"};
  set.insert(set.end(), rules.begin(), rules.end());
  // Such a user would open a cluster that has a password.
  const bool is_open =
      std::ranges::any_of(rules, [](const std::string& rule) { return equals_ignoring_case(rule, "nopass"); });
  if (is_open) set.emplace_back("off");
  Commands command;
  command.add(set);
  const bool is_new = account_.users.insert(name).second;
  const protocol::Reply reply = TRY(target.exchange(0, command)).front();
  if (is_error(reply)) {
    if (!is_new) TRY(target.call(0, {"ACL", "DELUSER", name}));  // its former rules may allow more
    account_.users.erase(name);
    account_.refused_users.insert(name);
    warn_of_user(name, "is not copied: " + without_passwords(reply.text, source_rules));
    return {};
  }
  account_.refused_users.erase(name);
  if (!left_out.empty()) warn_of_user(name, "is copied without its rules for commands that Mneme lacks:" + left_out);
  if (is_open) warn_of_user(name, "needs no password, so it is switched off; ACL SETUSER switches it on");
  return {};
}

}  // namespace mneme::cmd::importing
