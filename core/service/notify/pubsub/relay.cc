#include "core/service/notify/pubsub/relay.h"

#include <algorithm>
#include <utility>

#include "core/store/sites.h"

namespace mneme::node {

namespace {

constexpr uint64_t kUnknownProcess = 0;  // Stands for a node that has answered no confirmed round.
constexpr size_t kFetchPasses = 2;
constexpr size_t kShareOfMemory = 16;  // The chunks take at most this fraction of the node's budget.

size_t bytes_to_keep(const LocalNode& local) {
  if (local.map.map().nodes().size() == 1) return 0;
  const size_t budget = local.storage.account.budget;
  return std::min(local.env.tuning.peer_queue_bytes, budget == 0 ? SIZE_MAX : budget / kShareOfMemory);
}

MessageLog::Bounds bounds_of(const LocalNode& local) {
  return {.bytes = bytes_to_keep(local),
          .kept = 6 * catch_up_timeout(local.config),
          .recalled = 60 * catch_up_timeout(local.config)};
}

bool is_member(const shard::Node& node) {
  return node.state == shard::NodeState::kUp || node.state == shard::NodeState::kDraining;
}

}  // namespace

Relay::Relay(const LocalNode& local, Subscriptions& subscriptions, Inbox& inbox)
    : local_(local),
      subscriptions_(subscriptions),
      inbox_(inbox),
      process_(local.env.random.draw(Site::kRequestNumbers, local.identity.node.value, 3)),
      log_(process_, bounds_of(local),
           [this](std::string_view content, bool is_new) {
             const std::vector<uint64_t>& counts = inbox_.deliver(content);
             if (!is_new) return;
             for (size_t at = 0; at < std::min(counts.size(), receivers_.size()); ++at) receivers_[at] += counts[at];
             if (answer_ == nullptr) return;
             for (const uint64_t count : counts) Writer(*answer_).u64(count);
             answer_ = nullptr;
           }),
      woken_(local.env.scheduler),
      round_ended_(local.env.scheduler) {}

size_t Relay::members() const {
  size_t count = 0;
  for (const auto& [id, node] : local_.map.map().nodes()) count += node::is_member(node) ? 1 : 0;
  return count;
}

bool Relay::is_member(NodeId node) const {
  const shard::Node* known = local_.map.map().node(node);
  return known != nullptr && node::is_member(*known);
}

// --- Sending

std::string Relay::append(std::string_view content, std::span<uint64_t> receivers) {
  constexpr size_t kUsualHeaderBytes = 96;
  std::string request;
  request.reserve(kUsualHeaderBytes + content.size());
  request += kPush;
  receivers_ = receivers;
  log_.append(content, now(), request);
  receivers_ = {};
  note_change();
  return request;
}

bool Relay::push(std::string_view request, std::span<uint64_t> receivers, Instant deadline) {
  std::vector<NodeId> reached;
  size_t holders = is_member(local_.identity.node) ? 1 : 0;
  std::optional<std::set<NodeId>> missing;
  for (;;) {
    for (const std::string& answer : local_.peers.broadcast.ask(request, missing ? &*missing : nullptr)) {
      Reader in(answer);
      holders += is_member(reached.emplace_back(in.id<NodeId>())) ? 1 : 0;
      for (uint64_t& sum : receivers) sum += in.u64();
    }
    if (holders >= safe_nodes()) return true;
    if (now() >= deadline) return false;
    local_.env.clock.sleep_for(local_.env.scheduler, local_.config.heartbeat_interval / 4);
    missing.emplace();
    for (const auto& [id, node] : local_.map.map().nodes())
      if (std::ranges::count(reached, id) == 0) missing->insert(id);
  }
}

void Relay::push_quickly(std::string_view request) {
  local_.peers.broadcast.ask(request, nullptr, /*enough=*/std::max<size_t>(safe_nodes(), 2) - 1);
}

Result<std::string> Relay::answer(std::string_view request) {
  const auto malformed = [] { return fail(ErrorCode::kCorrupt, "a question about numbered messages is malformed"); };
  std::string answer;
  Writer(answer).id(local_.identity.node);
  Reader in(request.substr(1));
  if (request.starts_with(kPush)) {
    answer_ = &answer;
    const std::optional<std::string_view> content = log_.add(request.substr(1), now());
    const bool is_counted = std::exchange(answer_, nullptr) == nullptr;
    if (!content) return malformed();
    if (!is_counted)
      for (const uint64_t count : inbox_.count(*content)) Writer(answer).u64(count);
    note_change();
  } else if (request.starts_with(kRound)) {
    Writer(answer).u64(process_);
    log_.put_heard(now(), answer);
    const uint8_t flags = in.u8();
    if ((flags & kWantsMarks) != 0) inbox_.put_marks(answer);
    // The new process must be a witness before a rolling restart reaches the next node.
    if ((flags & kHasStarted) != 0 && wants_rounds()) want_round();
  } else {
    MessageLog::Numbers numbers;
    while (!in.at_end()) {
      const uint64_t stream = in.u64();
      numbers[stream] = in.u64();
    }
    for (const std::string_view chunk : log_.chunks_after(numbers, local_.env.tuning.batch_bytes))
      Writer(answer).blob(chunk);
  }
  if (!in.ok()) return malformed();
  return answer;
}

// --- Rounds

bool Relay::wants_rounds() const { return subscriptions_.has_listeners(); }

void Relay::note_change() {
  log_.bounds.bytes = bytes_to_keep(local_);
  const bool was_empty = next_trim_ == kNever;
  if (was_empty) next_trim_ = now() + log_.bounds.kept;
  if (was_empty || log_.is_behind()) woken_.notify_one();
}

// Returns the number of a round that has not begun.
uint64_t Relay::want_round() {
  woken_.notify_one();
  return wanted_rounds_ = begun_rounds_ + 1;
}

void Relay::run() {
  if (local_.peers.directory.is_small_cluster()) want_round();
  for (;;) {
    wait_for_reason();
    ++begun_rounds_;
    round();
    ++ended_rounds_;
    round_ended_.notify_all();
    next_round_ = now() + (in_doubt_since_ ? local_.config.heartbeat_interval : round_interval());
  }
}

void Relay::wait_for_reason() {
  // Under load, chunks wait all the time for others that are on their way. Only a lasting wait needs a round.
  std::optional<MessageLog::Numbers> awaited;
  Instant awaited_until = kNever;
  for (;;) {
    if (now() >= next_trim_) next_trim_ = log_.trim(now());
    if (wanted_rounds_ > begun_rounds_ || (wants_rounds() && now() >= next_round_)) return;
    if (now() >= awaited_until && log_.lacks(*awaited)) return;
    if (now() >= awaited_until || !awaited) {
      awaited = log_.is_behind() ? std::optional(log_.heard()) : std::nullopt;
      awaited_until = awaited ? now() + local_.config.heartbeat_interval / 4 : kNever;
    }
    const Instant poll_at = subscriptions_.has_listeners() ? next_round_ : kNever;
    const Instant trim_at = next_trim_;
    const Instant until = std::min({awaited_until, poll_at, trim_at});
    const auto should_wake = [&] {
      return wanted_rounds_ > begun_rounds_ || next_trim_ != trim_at || (!awaited && log_.is_behind()) ||
             (poll_at == kNever && subscriptions_.has_listeners());
    };
    if (until == kNever)
      woken_.wait_until(should_wake);
    else
      woken_.wait_until(local_.env.clock.timers(), until, should_wake);
  }
}

void Relay::round() {
  const Instant begun = now();
  const bool was_in_doubt = in_doubt_since_.has_value();
  // Marks stand in for skipped chunks, so only a round that may skip needs them.
  const bool may_skip = was_in_doubt || !subscriptions_.has_listeners();
  if (!subscriptions_.has_listeners()) {  // nobody depends on what earlier processes knew
    processes_.clear();
    inbox_.set_outlived_restart(false);
  }
  Findings findings = ask_all(/*wants_marks=*/may_skip || !confirmed_at_);
  for (const auto& [node, process] : findings.processes)
    if (may_have_restarted(node, process)) inbox_.set_outlived_restart(true);
  // Chunks from before this process began matter to no subscriber here.
  const bool fetches = confirmed_at_ || subscriptions_.has_listeners();
  // The chunks from one node may wait for those from the next, so fetch in several passes.
  for (size_t pass = 0; fetches && pass < kFetchPasses; ++pass)
    for (const auto& [node, process] : findings.processes)
      if (!fetch(node, findings.heard)) findings.have_all_answered = false;

  const bool is_lacking = log_.lacks(findings.heard);
  const bool has_witnesses = has_enough_witnesses(findings);
  if (confirmed_at_ && begun - *confirmed_at_ >= log_.bounds.recalled / 2) {
    // Other nodes may have forgotten whole streams meanwhile.
    subscriptions_.cut_off_listeners("this node has not asked for published messages for too long");
  }
  if (!is_lacking && has_witnesses) {
    for (const std::string& marks : findings.marks) inbox_.take_marks(marks);
  } else {
    if (!was_in_doubt) in_doubt_since_ = now();
    const bool is_hopeless = findings.have_all_answered || now() - *in_doubt_since_ >= catch_up_timeout(local_.config);
    if (!may_skip || (subscriptions_.has_listeners() && !is_hopeless)) return;
    give_up(findings, is_lacking ? "no node has the published messages that this node has missed"
                                 : "half of the nodes have restarted or do not answer, so messages may be missing");
    if (!has_witnesses && !is_hopeless) return;  // a subscription still waits for a better round
  }
  confirmed_at_ = begun;
  in_doubt_since_.reset();
  for (const auto& [node, process] : findings.processes) processes_[node] = process;
  for (const auto& [id, node] : local_.map.map().nodes()) processes_.try_emplace(id, kUnknownProcess);
}

// A node that has joined since the last confirmed round has had nothing to forget.
bool Relay::may_have_restarted(NodeId node, uint64_t process) const {
  const auto earlier = processes_.find(node);
  return earlier != processes_.end() && earlier->second != process;
}

Relay::Findings Relay::ask_all(bool wants_marks) {
  Findings findings{.heard = log_.heard()};
  size_t answered = is_member(local_.identity.node) ? 1 : 0;
  const auto flags = static_cast<char>((wants_marks ? kWantsMarks : 0) | (begun_rounds_ == 1 ? kHasStarted : 0));
  for (const std::string& answer : local_.peers.broadcast.ask(std::string{kRound, flags})) {
    Reader in(answer);
    const auto node = in.id<NodeId>();
    const uint64_t process = in.u64();
    log_.take_heard(in, now(), findings.heard);
    if (!in.ok()) continue;
    findings.processes[node] = process;
    findings.marks.emplace_back(as_text(in.raw(in.remaining())));
    answered += is_member(node) ? 1 : 0;
  }
  findings.have_all_answered = answered >= members();
  return findings;
}

// Fetches the wanted chunks that `node` has. Returns false if the node has not answered, or if time ran out.
bool Relay::fetch(NodeId node, const MessageLog::Numbers& wanted) {
  const std::set<NodeId> only{node};
  const Instant deadline = now() + 2 * local_.config.election_timeout;
  while (log_.lacks(wanted)) {
    const MessageLog::Numbers before = log_.delivered();
    std::string request(1, kFetch);
    for (const auto& [stream, number] : before) {
      Writer(request).u64(stream);
      Writer(request).u64(number);
    }
    const std::vector<std::string> answers = local_.peers.broadcast.ask(request, &only);
    if (answers.empty()) return false;
    Reader in(answers.front());
    in.id<NodeId>();
    const bool is_empty = in.at_end();
    while (!in.at_end()) log_.add(in.blob(), now());
    note_change();
    if (is_empty || log_.delivered() == before) break;
    if (now() >= deadline) return false;
  }
  return true;
}

bool Relay::has_enough_witnesses(const Findings& findings) const {
  size_t witnesses = is_member(local_.identity.node) ? 1 : 0;
  for (const auto& [node, process] : findings.processes)
    witnesses += is_member(node) && !may_have_restarted(node, process) ? 1 : 0;
  return witnesses + safe_nodes() > members();
}

void Relay::give_up(const Findings& findings, std::string_view why) {
  subscriptions_.cut_off_listeners(why);
  inbox_.set_outlived_restart(false);
  for (const std::string& marks : findings.marks) inbox_.take_marks(marks);
  log_.skip_to(findings.heard, now());
}

void Relay::hold_round() {
  const uint64_t wanted = want_round();
  round_ended_.wait_until([&] { return ended_rounds_ >= wanted; });
}

void Relay::prepare_subscription() {
  const Instant begun = now();
  const Instant deadline = begun + 2 * local_.config.election_timeout;
  const auto is_prepared = [&] {
    return subscriptions_.has_listeners() || !local_.map.map().cluster() ||
           (confirmed_at_ >= begun - round_interval() && !in_doubt_since_);
  };
  while (!is_prepared() && now() < deadline) {
    const uint64_t wanted = want_round();
    round_ended_.wait_until(local_.env.clock.timers(), deadline, [&] { return ended_rounds_ >= wanted; });
    if (!is_prepared()) local_.env.clock.sleep_for(local_.env.scheduler, local_.config.heartbeat_interval / 4);
  }
  woken_.notify_one();  // run() continues after the caller has subscribed
}

}  // namespace mneme::node
