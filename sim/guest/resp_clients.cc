#include "sim/guest/resp_clients.h"

#include <fmt/format.h>

#include "core/protocol/request.h"

namespace mneme::sim::guest {

using protocol::Reply;

namespace {

constexpr Site kChoice = named_site("resp client");
constexpr Duration kReplyTimeout = 2s;

// True for the errors by which Redis and others say that they have not executed a command.
bool is_refusal(const Reply& reply) {
  for (const std::string_view prefix :
       {"READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS", "MISCONF", "OOM", "CLUSTERDOWN", "MOVED", "ASK", "TRYAGAIN"})
    if (reply.kind == Reply::Kind::kError && reply.text.starts_with(prefix)) return true;
  return false;
}

}  // namespace

// The connection to one of the nodes.
class RespClients::Link {
 public:
  Link(Env& env, const std::vector<env::Address>& nodes) : env_(env), nodes_(nodes) {}

  // Connects to a random node, unless there is a connection.
  bool connect() {
    if (stream_) return true;
    node_ = env_.random.draw(kChoice, 0, 0) % nodes_.size();
    auto made = fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + kReplyTimeout,
                                     [&] { return env_.network.connect(nodes_[node_]); });
    if (made) stream_ = std::move(*made);
    return made.has_value();
  }
  // Closes the connection if the reply is an error. A missing reply becomes one.
  Reply ask(const std::vector<std::string_view>& command) {
    const auto reply = fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + kReplyTimeout,
                                            [&] { return exchange(command); });
    if (!reply || reply->kind == Reply::Kind::kError) stream_.reset();
    return reply.value_or(Reply{.kind = Reply::Kind::kError, .text = "outcome unknown"});
  }
  const std::string& node() const { return nodes_[node_].host; }

 private:
  Result<Reply> exchange(const std::vector<std::string_view>& command) {
    std::string request, reply;
    protocol::put_command(request, command);
    TRY(stream_->write(as_bytes(request)));
    for (protocol::ReplyParser parser; parser.next(reply).progress == protocol::Progress::kMore;)
      if (TRY(env::read_more(*stream_, reply)) == 0) break;
    return protocol::parse_reply(reply);
  }

  Env& env_;
  const std::vector<env::Address>& nodes_;
  size_t node_ = 0;
  std::unique_ptr<env::Stream> stream_;
};

bool RespClients::perform(Env& env, Link& link, uint32_t client, const std::string& key,
                          const std::optional<std::string>& value) {
  const check::KeyId key_id = history_.key(key);
  const check::OpId id = history_.invoke(
      value ? check::set(client, key_id, history_.value(*value)) : check::get(client, key_id), builder_.world().now());
  const Reply reply = value ? link.ask({"SET", key, *value}) : link.ask({"GET", key});
  const bool absent = reply.kind == Reply::Kind::kNull;
  env::log(env.trace, env::Level::kInfo, "client", "{} -> {}, from {}",
           value ? "SET " + key + " " + *value : "GET " + key, absent ? "absent" : reply.text, link.node());
  if (is_refusal(reply)) history_.did_not_happen(id, builder_.world().now());
  if (reply.kind == Reply::Kind::kError) return false;
  history_.complete(
      id, value ? check::Reply::nothing() : check::Reply::of(absent ? check::kAbsent : history_.value(reply.text)),
      builder_.world().now());
  return true;
}

void RespClients::run(Env& env, uint32_t client) {
  Link link(env, scenario_.resp_nodes);
  const auto mean_pause =
      static_cast<uint64_t>(int64_t{1'000'000'000} * scenario_.resp_clients / builder_.option("rate"));
  for (uint64_t nth = 1; builder_.world().now() < builder_.faults_end(); ++nth) {
    auto below = [&](uint64_t n, uint64_t about) { return env.random.draw(kChoice, about, nth) % n; };
    env.clock.sleep_for(env.scheduler, Duration(below(2 * mean_pause, 1)));
    if (!link.connect()) continue;
    const std::string value = fmt::format("c{}.{}", client, nth);
    const WorldTime called = builder_.world().now();
    if (scenario_.acknowledged_writes_survive && (!scenario_.linearizable || below(4, 2) == 0)) {
      if (perform(env, link, client, value, value))
        acknowledged_.push_back(
            {value, called, builder_.world().now(), fmt::format("c{0} SET {1} {1}", client, value), "OK"});
      continue;
    }
    const std::string key = fmt::format("k{}", below(static_cast<uint64_t>(builder_.option("keys")), 3));
    perform(env, link, client, key, below(2, 4) == 0 ? std::optional(value) : std::nullopt);
  }
}

bool RespClients::read_back(Env& env) {
  constexpr size_t kKeysAtOnce = 100;
  Link link(env, scenario_.resp_nodes);
  if (!link.connect() || link.ask({"SET", "healed", "yes"}).kind == Reply::Kind::kError) return false;
  while (read_back_ < acknowledged_.size()) {
    const auto writes =
        std::span(acknowledged_).subspan(read_back_, std::min(kKeysAtOnce, acknowledged_.size() - read_back_));
    std::vector<std::string_view> command{"MGET"};
    for (const Evidence& write : writes) command.push_back(write.key);
    const WorldTime called = builder_.world().now();
    const Reply reply = link.ask(command);
    if (reply.elements.size() != writes.size()) return false;
    for (size_t i = 0; i < writes.size(); ++i) {
      const std::string &key = writes[i].key, &value = reply.elements[i].text;
      if (value != key && ++lost_ == 1)
        first_lost_ = {writes[i],
                       {key, called, builder_.world().now(), "admin1 GET " + key,
                        fmt::format("{}, from {}", value.empty() ? "absent" : value, link.node()), key}};
    }
    read_back_ += writes.size();
  }
  return true;
}

Verdict RespClients::survival() const {
  if (lost_ == 0) return Verdict::holds();
  Verdict verdict = Verdict::violated(
      "durability", fmt::format("{} of {} acknowledged writes are lost", lost_, acknowledged_.size()));
  verdict.evidence = first_lost_;
  return verdict;
}

}  // namespace mneme::sim::guest
