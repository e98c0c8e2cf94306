#include "cmd/store/cluster_asker.h"

#include <algorithm>

#include "cmd/common/safe_line.h"
#include "cmd/store/connect.h"
#include "cmd/store/relayed_status.h"
#include "core/client/connection.h"
#include "core/client/outcome.h"
#include "core/fiber/scope.h"
#include "core/shard/types.h"
#include "net/tcp.h"

namespace mneme::cmd {

namespace {

constexpr Duration kChangeTimeout{15s};  // the node itself waits some seconds for a leader of the meta group

std::unexpected<Error> not_a_node() {
  return fail(ErrorCode::kUnsupported, "this is not a Mneme node, or its version is not compatible");
}

// Converts an error reply such as "REFUSED slot 7 ...". The first word determines the code; the rest is the message.
Error error_of(const std::string& text) {
  const size_t blank = std::min(text.find(' '), text.size());
  const std::string_view kind = std::string_view(text).substr(0, blank);
  std::string sentence = text.substr(std::min(blank + 1, text.size()));
  if (kind == "NOAUTH")
    return {ErrorCode::kRefused, "NOAUTH: the node requires a password; give --password-file, or set MNEME_PASSWORD"};
  if (client::cause_of(text) == client::Cause::kOperationUnderWay) return {ErrorCode::kBusy, std::move(sentence)};
  if (kind == "REFUSED" || kind == "DENIED" || kind == "NOPERM") return {ErrorCode::kRefused, std::move(sentence)};
  const client::Verdict verdict = client::judge_error(text);
  if (verdict == client::Verdict::kNodeUnavailable) return {ErrorCode::kUnavailable, std::move(sentence)};
  if (verdict == client::Verdict::kUncertain) return {ErrorCode::kTimeout, std::move(sentence)};
  if (kind == "ERR") return {ErrorCode::kInvalid, std::move(sentence)};
  return {ErrorCode::kInvalid, text};
}

// Nodes repeat text that users gave them, such as addresses, and `mneme cluster` prints it. So all text in a reply is
// made safe here, where it arrives.
void make_texts_safe(protocol::Reply& reply) {
  for (protocol::Reply& element : reply.elements) {
    element.text = safe_line(element.text);
    make_texts_safe(element);
  }
}

void make_texts_safe(Json& json) {
  if (json.is_string()) json = safe_line(json.get_ref<const std::string&>());
  if (json.is_structured())
    for (Json& inner : json) make_texts_safe(inner);
}

// Returns no object if `text` is not JSON, or is nested too deeply: copying and printing JSON recurse once per level.
Json parse_safe_json(const std::string& text) {
  constexpr size_t kMaxDepth = 32;
  size_t depth = 0;
  bool in_string = false;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '"') in_string = !in_string;
    if (text[i] == '\\') {
      ++i;
    } else if (!in_string && (text[i] == '[' || text[i] == '{')) {
      if (++depth > kMaxDepth) return {};
    } else if (!in_string && (text[i] == ']' || text[i] == '}') && depth > 0) {
      --depth;
    }
  }
  Json json = Json::parse(text, nullptr, false);
  make_texts_safe(json);
  return json;
}

// `node`: an entry of the map.
Result<Json> status_of_member(Asker& asker, const Json& node) {
  if (node["address"] == shard::kNoAddress)
    return fail(ErrorCode::kNotFound, "another node has joined with its address");
  Json status = TRY(asker.status(node["address"]));
  if (status["incarnation"] == node["incarnation"]) return status;
  return fail(ErrorCode::kNotFound,
              fmt::format("a node with another data directory listens on {}", node["address"].get<std::string>()));
}

// `errors`: of the nodes that have not answered.
void ask_about_unreachable(Asker& asker, const std::map<uint64_t, Error>& errors, Survey& all) {
  Json census = asker.census();
  const bool asked_peers = census.value("asked_peers", false);
  const RelayedStatus relayed(std::move(census["reports"]), asked_peers);
  for (const Json& node : all.map["nodes"]) {
    const auto failed = errors.find(node["id"]);
    if (failed == errors.end()) continue;
    const auto& [id, error] = *failed;
    if (std::optional<Json> status = relayed.status_of(all, node)) {
      all.add(id, std::move(*status));
      all.unreachable[id] = safe_line(error.message);
    } else {
      const bool is_hung = error.code == ErrorCode::kTimeout && asker.is_listening(node["address"]);
      all.add(id, {{"error", safe_line(error.message)}, {"hung", is_hung}});
    }
  }
}

}  // namespace

Result<protocol::Reply> Asker::ask(const std::string& address, const std::vector<std::string>& command,
                                   Duration timeout) {
  const client::Dialer dialer = dialer_for(loop_, network_, timeout);
  return fiber::with_deadline(scheduler_, loop_.timers(), loop_.now() + timeout, [&]() -> Result<protocol::Reply> {
    client::Connection connection = TRY(client::Connection::open(dialer, TRY(env::parse_address(address))));
    const std::vector<std::string_view> words(command.begin(), command.end());
    auto replies = connection.exchange(client::Commands().add(words));
    if (!replies && replies.error().code == ErrorCode::kRefused) return not_a_node();  // a malformed reply
    if (!replies) return std::unexpected(replies.error());
    protocol::Reply& reply = replies->front();
    if (client::is_error(reply)) return std::unexpected(error_of(reply.text));
    make_texts_safe(reply);
    return std::move(reply);
  });
}

Result<protocol::Reply> Asker::ask(const std::vector<std::string>& command) { return ask(node_, command, timeout_); }

Result<protocol::Reply> Asker::change(const std::vector<std::string>& command) {
  auto reply = ask(node_, command, std::max(timeout_, kChangeTimeout));
  if (!reply && (reply.error().code == ErrorCode::kClosed || reply.error().code == ErrorCode::kTimeout))
    return fail(ErrorCode::kTimeout, fmt::format("the outcome is unknown: {}; running the command again is harmless",
                                                 reply.error().message));
  return reply;
}

Result<Json> Asker::status(const std::string& address) {
  auto reply = ask(address, {"MNEME.STATUS"}, timeout_);
  if (!reply && reply.error().code != ErrorCode::kInvalid) return std::unexpected(reply.error());
  auto status = reply ? parse_safe_json(reply->text) : Json();
  if (!status.is_object() || !status.contains("map_version")) return not_a_node();
  return status;
}

Result<Json> Asker::map() { return map_of(node_); }

bool Asker::is_listening(const std::string& address) {
  net::TcpNetwork tcp(loop_);
  const auto connect = [&]() -> Result<void> {
    TRY(tcp.connect(TRY(env::parse_address(address))));
    return {};
  };
  return fiber::with_deadline(scheduler_, loop_.timers(), loop_.now() + timeout_ / 4, connect).has_value();
}

Json Asker::census() {
  const auto reply = ask(node_, {"MNEME.CENSUS"}, 2 * timeout_);  // the node waits for its peers
  Json census = reply ? parse_safe_json(reply->text) : Json();
  return census.is_object() ? census : Json::object();
}

Result<Json> Asker::leaders_map() {
  const Json known = TRY(map());
  for (const Json& node : known["nodes"])
    if (node["id"] == known["shards"][0]["leader"]) return map_of(node["address"]);
  return fail(ErrorCode::kUnavailable, "the leader of the shard map is unknown; try again in a moment");
}

Result<Json> Asker::map_of(const std::string& address) {
  auto map = parse_safe_json(TRY(ask(address, {"MNEME.MAP"}, timeout_)).text);
  if (!map.is_object() || !map.contains("shards")) return not_a_node();
  return map;
}

Result<std::vector<std::string>> Asker::sentences(const std::vector<std::string>& command) {
  std::vector<std::string> sentences;
  for (protocol::Reply& one : TRY(change(command)).elements) sentences.push_back(std::move(one.text));
  return sentences;
}

void Survey::add(uint64_t node, Json status) {
  if (status.contains("groups"))
    for (const Json& group : status["groups"]) groups[group["group"]][node] = group;
  nodes[node] = std::move(status);
}

const Json* Survey::group_on(uint64_t node, uint64_t group) const {
  const auto found = groups.find(group);
  if (found == groups.end()) return nullptr;
  const auto one = found->second.find(node);
  return one == found->second.end() ? nullptr : &one->second;
}

const Json* Survey::leader_of(uint64_t group) const {
  const auto found = groups.find(group);
  if (found == groups.end()) return nullptr;
  const Json* newest = nullptr;
  for (const auto& [node, one] : found->second)
    if (one["role"] == "leader" && (!newest || one["term"] > (*newest)["term"])) newest = &one;
  return newest;
}

bool Survey::is_served() const {
  if (map.is_null()) return false;
  const Json& shards = map["shards"];
  return std::all_of(shards.begin(), shards.end(), [&](const Json& shard) { return leader_of(shard["group"]); });
}

uint64_t Survey::behind(uint64_t node, uint64_t group) const {
  const Json* leader = leader_of(group);
  const Json* one = group_on(node, group);
  if (!leader || !one) return 0;
  const uint64_t commit = (*leader)["commit"];
  return commit - std::min<uint64_t>(commit, (*one)["applied"]);
}

Result<Survey> survey(Asker& asker) {
  Survey all;
  all.asked = TRY(asker.status(asker.node()));
  if (!all.asked["ready"]) return all;
  all.map = TRY(asker.map());
  std::map<uint64_t, Error> errors;
  for (const Json& node : all.map["nodes"]) {
    if (node["state"] == "removed") continue;
    const uint64_t id = node["id"];
    Result<Json> status = all.asked["node"] == id ? all.asked : status_of_member(asker, node);
    if (status)
      all.add(id, std::move(*status));
    else
      errors.emplace(id, status.error());
  }
  if (!errors.empty()) ask_about_unreachable(asker, errors, all);
  if (auto plan = asker.sentences({"MNEME.PLAN"})) all.plan = std::move(*plan);
  return all;
}

Result<Survey> settled_survey(Asker& asker) {
  constexpr Duration kTransferTime = 500ms, kSurveyPause = 50ms;
  Survey all = TRY(survey(asker));
  const Instant end = asker.now() + kTransferTime;
  while (!all.map.is_null() && !all.is_served() && asker.now() < end) {
    asker.sleep(kSurveyPause);
    all = TRY(survey(asker));
  }
  return all;
}

}  // namespace mneme::cmd
