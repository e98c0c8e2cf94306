#include "core/service/loans/loan.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "core/base/store_probes.h"
#include "core/kv/errors.h"
#include "core/service/backoff.h"

namespace mneme::node {

using replica::Request;

namespace {

// The wanted parts of one FETCH must fit into one word. Further ones are missed again.
constexpr size_t kMaxWantedBytes = limits::kMaxValueBytes / 2;
constexpr size_t kBytesOfWantedPart = 48;

}  // namespace

kv::Repayments Loan::repayments(const std::map<std::string, std::string>& changes) const {
  kv::Repayments all;
  for (const auto& [key, grant] : grants_) {
    const auto changed = changes.find(key);
    all.push_back({key, grant, changed != changes.end() ? std::string_view(changed->second) : std::string_view()});
  }
  return all;
}

std::map<GroupId, Loan::Asking> Loan::plan(std::vector<kv::WantedPart> parts,
                                           const std::vector<kv::WantedScript>& scripts) {
  std::map<GroupId, Asking> askings;
  if (!knows_home_) askings[id_.home] = {.fetch = {.scripts = scripts}, .lends = true};
  for (kv::WantedPart& part : parts) {
    const GroupId group = context_.calls.owner_of(part.key);
    Asking& asking = askings[group];
    const auto [grant, is_new] = grants_.try_emplace(part.key);
    key_bytes_ += is_new ? part.key.size() + kBytesOfWantedPart : 0;
    if (grant->second == 0) asking.keys.push_back(part.key);
    asking.lends |= grant->second == 0 || !shifts_ms_.contains(group);
    asking.fetch.parts.push_back(std::move(part));
  }
  // A unit that keeps missing walks through a large value, so the windows grow.
  const size_t margin_bytes = context_.env.tuning.page_bytes / 4 << std::min<size_t>(gatherings_ / 2, 8);
  for (auto& [group, asking] : askings) {
    asking.fetch.loan = id_;
    asking.fetch.margin_bytes = margin_bytes;
    asking.fetch.most_bytes = context_.most_bytes - fetched_bytes_;
  }
  return askings;
}

// In one batch, so only the replica that answers reads the values.
void Loan::add_requests(const Asking& asking, std::deque<Request>& requests) const {
  if (asking.lends) {
    std::vector<std::string> words{"mneme.lend", kv::encode_word(kv::Claim{id_, age_})};
    words.insert(words.end(), asking.keys.begin(), asking.keys.end());
    requests.emplace_back(words);
  }
  requests.emplace_back(std::vector<std::string>{"mneme.fetch", kv::encode_word(asking.fetch)});
}

// The unit sees the clock of the first lender. If another lender's wall clock nearly agrees, times are converted by the
// wall clocks, so EXPIRETIME returns what EXPIREAT has set. Otherwise durations are kept.
void Loan::note_clock(GroupId group, const kv::LendReply& reply) {
  constexpr int64_t kAgreeingMs = 20;
  kv::LendReply& own = borrowed_.clock;
  if (shifts_ms_.empty()) own = reply;
  const int64_t by_durations = own.log_time_ms - reply.log_time_ms;
  const int64_t by_wall = reply.wall_minus_log_ms - own.wall_minus_log_ms;
  const int64_t shift_ms = std::abs(by_wall - by_durations) <= kAgreeingMs ? by_wall : by_durations;
  if (shifts_ms_.try_emplace(group, shift_ms).second && gatherings_ == 1)
    own.script_time_us = std::max(own.script_time_us, reply.script_time_us + 1000 * shift_ms);
}

Loan::Answer Loan::take(GroupId group, const Asking& asking, std::deque<Request>& requests) {
  if (asking.lends) {
    const auto reply = reply_of<kv::LendReply>(requests.front());
    if (!reply) return Answer::kAskAgain;
    context_.news.newest_age = std::max(context_.news.newest_age, reply->newest_age);
    context_.news.note_round(group, reply->round);
    if (reply->verdict != kv::LendVerdict::kTake)
      return reply->verdict == kv::LendVerdict::kWait ? Answer::kWait : Answer::kGiveWay;
    note_clock(group, *reply);
  }
  return take_fetched(group, asking.fetch, requests.back());
}

Loan::Answer Loan::take_fetched(GroupId group, const kv::Fetch& fetch, Request& request) {
  auto reply = reply_of<kv::FetchReply>(request);
  if (!reply) return request.text.contains(kv::kOverBudget) ? Answer::kTooLarge : Answer::kAskAgain;
  fetched_bytes_ += request.text.size();
  held_.add(std::move(request.held));
  if (fetched_bytes_ > context_.most_bytes) return Answer::kTooLarge;
  if (reply->excerpts.size() != fetch.parts.size()) return Answer::kBroken;
  for (size_t at = 0; const kv::WantedPart& part : fetch.parts) {
    kv::Excerpt& excerpt = reply->excerpts[at++];
    uint64_t& grant = grants_[part.key];
    if (grant != 0 && grant != excerpt.grant) return Answer::kBroken;
    grant = excerpt.grant;
    const auto value = borrowed_.values.try_emplace({part.key, part.database}, shifts_ms_.at(group)).first;
    if (!value->second.add(std::move(excerpt))) return Answer::kBroken;
    if (part.extent == kv::WantedPart::Extent::kWindow) context_.env.trace.reached(Probe::loan_fetched_window);
  }
  for (kv::ScriptEntry& entry : reply->scripts) borrowed_.scripts[entry.name] = std::move(entry.value);
  knows_home_ |= group == id_.home;
  return Answer::kTaken;
}

Loan::Result Loan::gather(std::vector<kv::WantedPart> parts, const std::vector<kv::WantedScript>& scripts,
                          Instant deadline) {
  Env& env = context_.env;
  size_t wanted_bytes = 0;
  std::set<std::tuple<std::string, uint8_t, kv::WantedPart::Extent>> whole;
  std::erase_if(parts, [&](const kv::WantedPart& part) {
    if (part.extent != kv::WantedPart::Extent::kWindow && !whole.emplace(part.key, part.database, part.extent).second)
      return true;
    wanted_bytes += part.name.size() + (grants_.contains(part.key) ? part.key.size() + kBytesOfWantedPart : 0);
    return wanted_bytes > kMaxWantedBytes / 2;
  });
  ++gatherings_;
  for (Backoff backoff;;) {
    std::map<GroupId, Asking> askings = plan(std::exchange(parts, {}), scripts);
    if (grants_.size() > env.tuning.loan_keys || key_bytes_ > kMaxWantedBytes) return Result::kTooLarge;
    ShardBatches batches;
    for (const auto& [group, asking] : askings) add_requests(asking, batches[group]);
    context_.calls.send(batches, deadline);
    Answer worst = Answer::kTaken;
    for (auto& [group, asking] : askings) {
      const Answer answer = take(group, asking, batches[group]);
      if (answer > worst) obstacle_ = {group, std::move(asking.keys)};
      worst = std::max(worst, answer);
      if (answer != Answer::kTaken) std::ranges::move(asking.fetch.parts, std::back_inserter(parts));
    }
    switch (worst) {
      case Answer::kTaken: return Result::kGathered;
      case Answer::kTooLarge: return Result::kTooLarge;
      case Answer::kBroken: return Result::kBroken;
      case Answer::kGiveWay: return Result::kMustGiveWay;
      case Answer::kAskAgain:
        if (!backoff.sleep(env, deadline)) return Result::kTimedOut;
        break;
      case Answer::kWait:
        ++waits_;
        env.trace.reached(Probe::loan_waited);
        if (!context_.calls.await(obstacle_.group, {{id_, age_}}, obstacle_.keys, deadline) ||
            env.clock.now() >= deadline)
          return Result::kTimedOut;
        break;
    }
  }
}

}  // namespace mneme::node
