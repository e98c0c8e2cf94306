#include "core/service/admin/client_filter.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/kv/commands/replying.h"
#include "core/service/admin/client_description.h"

namespace mneme::node {

namespace {

using ClientTest = std::function<bool(const Client&)>;

Result<ClientTest> parse_type_test(std::string_view type) {
  for (const std::string_view known : {"normal", "pubsub", "master", "primary", "replica", "slave"})
    if (equals_ignoring_case(type, known))
      return [known](const Client& client) { return known == (client.is_subscribed() ? "pubsub" : "normal"); };
  return kv::rejected("ERR Unknown client type " + kv::quoted_word(type));
}

// `since`: the time from which the seconds count.
Result<ClientTest> parse_age_test(const Clients& clients, std::string_view name, std::string_view text,
                                  Instant Client::* since) {
  const int64_t seconds = TRY(kv::checked_integer(text, fmt::format("ERR {} is not an integer or out of range", name)));
  if (seconds <= 0) return kv::rejected(fmt::format("ERR {} should be greater than 0", name));
  return
      [=, now = clients.local.env.clock.now()](const Client& client) { return (now - client.*since) / 1s >= seconds; };
}

// A filter that NOT- can negate.
Result<ClientTest> parse_client_test(const Clients& clients, std::string_view name, std::string_view value) {
  const auto is = [&](std::string_view known) { return equals_ignoring_case(name, known); };
  const auto equals = [&](auto text_of) {
    return [=](const Client& client) { return std::invoke(text_of, client) == value; };
  };
  if (is("type")) return parse_type_test(value);
  if (is("name")) return equals(&Client::name);
  if (is("lib-name")) return equals(&Client::library);
  if (is("lib-ver")) return equals(&Client::library_version);
  if (is("addr")) return equals([](const Client& client) { return env::to_string(client.stream->peer()); });
  if (is("ip")) return equals([](const Client& client) { return client.stream->peer().host; });
  if (is("laddr")) return equals([&clients](const Client&) { return env::to_string(clients.local.config.listen); });
  if (is("user")) {
    if (!clients.access.users.find(value)) return kv::rejected("ERR No such user " + kv::quoted_word(value));
    return equals([](const Client& client) { return client.login.user->name; });
  }
  if (is("flags")) {
    if (value.size() > 32 || value.find_first_not_of("AbcdeEiMNOPrRStTuUxBI") != std::string_view::npos)
      return kv::rejected("ERR Unknown flags found in the provided filter: " + std::string(value.substr(0, 32)));
    return [value](const Client& client) {
      return value.find_first_not_of(flags_of_client(client)) == std::string_view::npos;
    };
  }
  if (is("capa")) {
    if (value != "r")
      return kv::rejected("ERR Unknown capa found in the provided filter: " + std::string(value.substr(0, 32)));
    return [](const Client& client) { return client.can_redirect; };
  }
  if (!is("db")) return kv::rejected(kv::kSyntaxError);
  const int64_t database = TRY(kv::checked_integer(value, "ERR DB is not an integer or out of range"));
  if (database < 0 || std::cmp_greater_equal(database, limits::kMaxDatabases))
    return kv::rejected(fmt::format("ERR DB number should be between 0 and {}", limits::kMaxDatabases - 1));
  return [database](const Client& client) { return client.database == database; };
}

Result<bool> parse_either(std::string_view word, std::string_view if_true, std::string_view if_false) {
  if (!equals_ignoring_case(word, if_true) && !equals_ignoring_case(word, if_false))
    return kv::rejected(kv::kSyntaxError);
  return equals_ignoring_case(word, if_true);
}

}  // namespace

Result<void> ClientFilter::parse_ids(const Clients& clients, kv::Args& words, bool is_negated) {
  if (!parse_integer(words[0])) return kv::rejected(kv::kSyntaxError);
  for (; !words.empty() && parse_integer(words[0]); words = words.subspan(1)) {
    const int64_t id = parse_integer(words[0]).value_or(0);
    if (id <= 0) return kv::rejected("ERR client-id should be greater than 0");
    (is_negated ? other_ids_ : ids_).insert(static_cast<uint64_t>(id));
    if (!is_negated && !covers_all_nodes &&
        ClientTable::node_of(static_cast<uint64_t>(id)) != clients.local.identity.node)
      covers_all_nodes = true;
  }
  return {};
}

Result<ClientFilter> ClientFilter::parse(const Clients& clients, kv::Args words) {
  constexpr std::string_view kNot = "not-";
  ClientFilter filter;
  while (!words.empty()) {
    if (words.size() < 2) return kv::rejected(kv::kSyntaxError);
    std::string word(words[0]);
    std::ranges::transform(word, word.begin(), to_lower);
    const std::string_view value = words[1];
    const bool is_negated = equals_ignoring_case(word.substr(0, kNot.size()), kNot);
    const std::string_view name = std::string_view(word).substr(is_negated ? kNot.size() : 0);
    const bool has_ids = equals_ignoring_case(name, "id");
    words = words.subspan(has_ids ? 1 : 2);
    if (equals_ignoring_case(word, "skipme")) {
      filter.skips_caller = TRY(parse_either(value, "yes", "no"));
    } else if (equals_ignoring_case(word, "nodes")) {
      filter.covers_all_nodes = TRY(parse_either(value, "all", "this"));
    } else if (equals_ignoring_case(word, "maxage")) {
      filter.tests_[word] = TRY(parse_age_test(clients, "maxage", value, &Client::since));
    } else if (equals_ignoring_case(word, "idle")) {
      filter.tests_[word] = TRY(parse_age_test(clients, "idle", value, &Client::last_active));
    } else if (has_ids) {
      TRY(filter.parse_ids(clients, words, is_negated));
    } else {
      Test test = TRY(parse_client_test(clients, name, value));
      filter.tests_[word] = is_negated ? Test(std::not_fn(std::move(test))) : std::move(test);
    }
  }
  return filter;
}

bool ClientFilter::accepts(const Client& client) const {
  return (ids_.empty() || ids_.contains(client.id)) && !other_ids_.contains(client.id) &&
         std::ranges::all_of(tests_, [&](const auto& test) { return test.second(client); });
}

}  // namespace mneme::node
