#include "core/service/routing/batcher.h"

#include <algorithm>
#include <forward_list>
#include <list>

#include "core/base/check.h"
#include "core/kv/entries/staging.h"
#include "core/store/probes.h"
#include "core/store/sites.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

constexpr size_t kUsualShards = 16;
constexpr Duration kLongestUsualSync = 8ms;
constexpr Duration kLatestJoin = 40ms;  // upper bound of the pause that Site::kLateJoin draws

// A deferred read costs two attempts. After each, this many reads of its shard go alone. So if all keys are in files, 6
// % of the reads are tried in vain; if one in 100 is, 86 % are still joined.
constexpr size_t kLoneReadsForDeferred = 16;

bool is_plain_command_on_keys(const Request& request) {
  return request.spec->first_key != 0 && (!request.spec->is(kv::kInternal) || request.spec->is(kv::kRead)) &&
         !request.spec->lists() && !(request.meta.flags & kv::kInTransaction);
}

// Blocking commands are all units, because two kinds of batches would change their order.
bool may_share_entry(const Request* request) {
  return is_plain_command_on_keys(*request) && !request->spec->is(kv::kBlocking) && request->spec->is_cheap() &&
         kv::has_short_reply(*request->spec, request->args());
}

// An entry has one audience. Followers skip reads, so the entry could not defer others after a costly one.
bool may_share_as_unit(const Request* request) {
  const kv::CommandSpec& spec = *request->spec;
  if (spec.is(kv::kCommitStep)) return true;  // see ShardCalls::send_joined()
  if (spec.first_key == 0 || spec.lists() || !request->audience.empty()) return false;
  if (spec.is(kv::kInternal)) return (request->meta.flags & kv::kInTransaction) != 0;
  return !spec.is(kv::kRead) || (spec.is_cheap() && kv::has_short_reply(spec, request->args()));
}

bool may_share_read(const Request* request) { return is_plain_command_on_keys(*request); }

// A script that is tried as a read brings its audience into the header.
size_t max_bytes_of(const Request& request) {
  return request.encoded_bytes() + (request.audience.empty() ? 0 : sizeof(uint32_t) + request.audience.size());
}

}  // namespace

struct Batcher::Batch {
  Batch(fiber::Scheduler& scheduler, GroupId group, const kv::Origin& origin, std::span<Request* const> requests)
      : call(scheduler, group, origin, {requests.begin(), requests.end()}) {}

  std::list<Request> orphans;                  // Copies of the requests of members that have left.
  std::forward_list<std::string> permissions;  // The permissions of the orphans.
  replica::Call call;
  Kind kind = kReads;
  bool has_trials = false;   // A batch of reads has scripts or writes that are tried as reads.
  size_t last_executed = 0;  // the position of the request after which a costly entry has deferred the rest
  size_t sent_writers = 0;   // its share in Batcher::sent_writers_
  boost::container::small_vector<Member*, 8> members;
  size_t bytes = 0;  // The size of the encoded commands.
  Dispatcher::Place place = Dispatcher::Place::kLeader;
  NodeId asked;  // The node that got the batch; 0 if it is not sent yet.
};

// A batch must not travel in parts, because send_all() cannot suspend.
bool Batcher::fits(size_t commands, size_t bytes) const {
  bytes += kv::kBatchHeaderBytes;
  return commands <= env_.tuning.batch_commands && bytes <= env_.tuning.long_request_bytes &&
         !kv::needs_staging(bytes, map_.map().rules(), env_.tuning);
}

std::shared_ptr<Batcher::Batch> Batcher::open(GroupId group, Kind kind, std::span<Request* const> requests) {
  auto batch = std::make_shared<Batch>(env_.scheduler, group, dispatcher_.next_origin(), requests);
  batch->call.epoch = dispatcher_.epoch_of(group);
  batch->kind = kind;
  has_unsent_reads_ |= kind == kReads;
  if (!batch->call.writes && dispatcher_.has_ready_follower(group) &&
      env_.clock.now() >= shards_[group].reads_here_from)
    batch->place = Dispatcher::Place::kHere;
  unsent_.push_back(batch);
  return batch;
}

void Batcher::run() {
  for (uint64_t turn = 0;; ++turn) {
    opened_.wait_until([this] { return !unsent_.empty(); });
    // Simulated clients hardly ever send at the same moment.
    if (env_.random.rarely(Site::kLateJoin, turn))
      env_.clock.sleep_for(env_.scheduler, env_.random.draw_below(kLatestJoin, Site::kLateJoin, turn, 0));
    gather_writes();
    send_all(/*writes_too=*/true);
  }
}

// The sync time of this node's disk, as an estimate for the replicas. It is capped, because a sick disk must not delay
// writes that go elsewhere.
Duration Batcher::sync_time() const { return std::min<Duration>(syncs_.usual(), kLongestUsualSync); }

// Delays the unsent writes so that more can join them (see batcher.h). Reads are still sent meanwhile.
void Batcher::gather_writes() {
  static constexpr size_t kFewWriters = 4;
  if (unsent_writers_ == 0 || std::max(sent_writers_, last_writers_) < kFewWriters) return;
  const Instant until = env_.clock.now() + std::max<Duration>(1ms, 2 * sync_time());
  const auto is_outnumbered = [this] { return !has_pops_ && sent_writers_ >= std::max(kFewWriters, unsent_writers_); };
  for (size_t before = 0; !has_pops_ && env_.clock.now() < until;) {
    send_all(/*writes_too=*/false);
    if (is_outnumbered()) {
      opened_.wait_until(env_.clock.timers(), until, [&] { return has_unsent_reads_ || !is_outnumbered(); });
    } else if (awaited_writers_ > 0 && env_.clock.now() < awaited_until_) {
      opened_.wait_until(env_.clock.timers(), std::min(until, awaited_until_),
                         [this] { return has_unsent_reads_ || has_pops_ || awaited_writers_ == 0; });
    } else {
      if (before == unsent_writers_) return;
      before = unsent_writers_;
      env_.scheduler.yield();  // takes the requests that have arrived meanwhile
    }
  }
}

void Batcher::send_all(bool writes_too) {
  has_unsent_reads_ = false;
  if (writes_too) has_pops_ = false;
  if (writes_too && unsent_writers_ > 0) last_writers_ = std::exchange(unsent_writers_, 0);
  for (std::shared_ptr<Batch>& batch : unsent_) {
    if (batch->call.writes && !writes_too) continue;
    shards_[batch->call.group].open[batch->kind].reset();
    if (!batch->members.empty()) send(*batch);
    batch = nullptr;
  }
  std::erase(unsent_, nullptr);
}

bool Batcher::tries_as_reads(GroupId group, std::span<Request* const> requests) {
  const auto may_read = [&](const Request* one) {
    if (!may_share_read(one) || one->meta.session || one->follows_pops) return false;
    return one->spec->is(kv::kScript) || one->spec->is(kv::kRead) || dispatcher_.seems_idle(group, *one);
  };
  return std::ranges::all_of(requests, may_read) && std::ranges::all_of(requests, [this](const Request* one) {
           return !one->spec->is(kv::kScript) || script_hints_.is_worth_trying(*one);
         });
}

void Batcher::send(Batch& batch) {
  replica::Call& call = batch.call;
  CHECK(!batch.asked);
  CHECK(call.writes == (batch.kind != kReads));
  const bool is_shared = batch.members.size() > 1 || !batch.orphans.empty();
  if (is_shared) env_.trace.reached(call.writes ? Probe::writes_joined : Probe::reads_joined);
  if (is_shared && batch.kind == kUnits) env_.trace.reached(Probe::units_joined);
  batch.sent_writers = call.writes ? batch.members.size() : 0;
  sent_writers_ += batch.sent_writers;
  call.answers_at_once = !call.writes && (is_shared || batch.has_trials || batch.place == Dispatcher::Place::kHere);
  dispatcher_.announce(call);
  batch.asked = dispatcher_.send(call, batch.place, kNever);
  if (call.outcome != Outcome::kPending) return settled(batch);
  call.on_settled = [this, &batch] { settled(batch); };
}

void Batcher::settled(Batch& batch) {
  CHECK(batch.call.outcome != Outcome::kPending);
  CHECK(sent_writers_ >= batch.sent_writers);
  if (batch.place == Dispatcher::Place::kLeader) dispatcher_.note_outcome(batch.call, batch.asked);
  for (Member* member : batch.members)
    if (--member->unsettled_ == 0) member->settled_.notify_one();
  for (size_t at = 0; batch.call.was_costly && at < batch.call.requests.size(); ++at)
    if (!batch.call.requests[at]->is_deferred()) batch.last_executed = at;
  sent_writers_ -= batch.sent_writers;
  if (batch.sent_writers > 0) {
    const Instant now = env_.clock.now();
    awaited_writers_ = (now < awaited_until_ ? awaited_writers_ : 0) + batch.sent_writers;
    awaited_until_ = now + sync_time() / 4;
  }
  if (!unsent_.empty()) opened_.notify_one();
}

// --- Member

Batcher::Member::Member(Batcher& batcher, std::span<Request* const> requests, bool joins_reads)
    : batcher_(batcher), settled_(batcher.env_.scheduler) {
  const shard::Map& map = batcher.map_.map();
  parts_.reserve(std::min({requests.size(), map.shards().size() - 1, kUsualShards}));
  for (Request* request : requests) {
    const GroupId group = request->group ? request->group : map.owner_of(request->slot);
    const auto part = std::ranges::find(parts_, group, &Part::group);
    (part != parts_.end() ? *part : parts_.emplace_back(Part{group})).requests.push_back(request);
  }
  for (Part& part : parts_) {
    join(part, joins_reads);
    if (!part.batch) rest_.insert(rest_.end(), part.requests.begin(), part.requests.end());
  }
}

// NOLINTNEXTLINE(bugprone-exception-escape): only if memory is exhausted, which ends the node anyway
Batcher::Member::~Member() { give_up(/*only_here=*/false); }

void Batcher::Member::join(Part& part, bool joins_reads) {
  const std::span<Request* const> requests(part.requests.data(), part.requests.size());
  size_t bytes = 0;
  for (const Request* request : requests) bytes += max_bytes_of(*request);
  if (!batcher_.fits(requests.size(), bytes)) return;
  Shard& shard = batcher_.shards_[part.group];
  Kind kind = kReads;
  if (!replica::writes(requests)) {
    if (!joins_reads || !std::ranges::all_of(requests, may_share_read)) return;
    if (shard.lone_reads > 0) {
      shard.lone_reads -= std::min(shard.lone_reads, requests.size());
      return;
    }
  } else if (batcher_.tries_as_reads(part.group, requests)) {
    part.is_tried_as_reads = true;
    for (Request* request : requests) request->meta.flags |= request->spec->is(kv::kRead) ? 0 : kv::kAsRead;
  } else if (std::ranges::all_of(requests, may_share_entry)) {
    kind = kCheapWrites;
  } else if (std::ranges::all_of(requests, may_share_as_unit)) {
    kind = kUnits;
  } else {
    return;
  }
  const bool writes = kind != kReads;
  std::weak_ptr<Batch>& open = shard.open[kind];
  part.batch = open.lock();
  // A batch has one epoch, which must be that of the map by which each of its parts was routed.
  if (part.batch && part.batch->call.epoch == batcher_.dispatcher_.epoch_of(part.group) &&
      batcher_.fits(part.batch->call.requests.size() + requests.size(), part.batch->bytes + bytes)) {
    CHECK(!part.batch->asked);  // a read must not share a read index that is older than its request
    std::vector<Request*>& all = part.batch->call.requests;
    part.position = all.size();
    if (writes) requests.front()->meta.flags |= kv::kNextClient;
    all.insert(all.end(), requests.begin(), requests.end());
  } else {
    open = part.batch = batcher_.open(part.group, kind, requests);
  }
  part.batch->bytes += bytes;
  part.batch->members.push_back(this);
  reads_here_ |= part.batch->place == Dispatcher::Place::kHere;
  ++unsettled_;
  part.batch->has_trials |= part.is_tried_as_reads;
  batcher_.unsent_writers_ += writes ? 1 : 0;
  batcher_.awaited_writers_ -= writes && batcher_.awaited_writers_ > 0 ? 1 : 0;
  batcher_.opened_.notify_one();
}

// Further attempts go through the log.
void Batcher::Member::end_trial_as_reads(Part& part) {
  for (Request* request : part.requests) {
    if (request->spec->is(kv::kScript) && request->outcome == Outcome::kDone)
      batcher_.script_hints_.note(*request, !request->is_deferred());
    request->meta.flags &= ~kv::kAsRead;
  }
}

Batcher::Member::Summary Batcher::Member::wait(Instant deadline) {
  Env& env = batcher_.env_;
  const auto wait_until = [&](Instant at) {
    return unsettled_ == 0 || settled_.wait_until(env.clock.timers(), at, [this] { return unsettled_ == 0; });
  };
  Summary summary;
  if (reads_here_ && !wait_until(std::min(deadline, env.clock.now() + batcher_.config_.heartbeat_interval / 4))) {
    const size_t before = unsettled_;
    give_up(/*only_here=*/true);
    summary.has_reads_left = unsettled_ < before;
  }
  if (!wait_until(deadline)) {
    for (const Part& part : parts_)
      if (part.batch && part.batch->kind == kUnits) batcher_.dispatcher_.wait_if_computing(part.batch->call);
    give_up(/*only_here=*/false);
  }
  CHECK(unsettled_ == 0);
  for (Part& part : parts_) {
    if (part.is_tried_as_reads) end_trial_as_reads(part);
    if (!part.batch) continue;
    const replica::Call& call = part.batch->call;
    const bool is_last = part.batch->last_executed - part.position < part.requests.size();
    if (call.was_costly && (is_last || part.batch->kind != kUnits)) summary.costly = part.group;
    if (!call.answers_at_once) continue;
    // The reads behind a deferred one must not show an earlier state than it does.
    const auto deferred = std::ranges::find_if(part.requests, &Request::is_deferred);
    for (Request* request : std::ranges::subrange(deferred, part.requests.end()))
      request->settle(Outcome::kNotDone, "the read cannot be answered at once");
    summary.has_reads_left |= part.requests.back()->outcome == Outcome::kNotDone;
    if (deferred == part.requests.end() || part.is_tried_as_reads) continue;
    env.trace.reached(Probe::joined_read_deferred);
    size_t& lone_reads = batcher_.shards_[part.group].lone_reads;
    lone_reads += kLoneReadsForDeferred * static_cast<size_t>(part.requests.end() - deferred);
    lone_reads = std::min(lone_reads, kLoneReadsForDeferred * env.tuning.batch_commands);
  }
  return summary;
}

// Ends the wait for batches that are not settled.
void Batcher::Member::give_up(bool only_here) {
  for (Part& part : parts_) {
    if (unsettled_ == 0) return;
    if (!part.batch || part.batch->call.outcome != Outcome::kPending) continue;
    const bool is_here = part.batch->place == Dispatcher::Place::kHere;
    if (is_here)
      batcher_.shards_[part.group].reads_here_from = batcher_.env_.clock.now() + batcher_.config_.election_timeout;
    if (is_here || !only_here) leave(part);
  }
}

void Batcher::Member::leave(Part& part) {
  CHECK(unsettled_ > 0);
  const std::shared_ptr<Batch> batch = std::exchange(part.batch, nullptr);
  batch->members.erase(std::ranges::find(batch->members, this));
  --unsettled_;
  if (batch->members.empty() && batch->asked)
    return batch->call.settle(Dispatcher::outcome_without_answer(batch->call), Dispatcher::kNoAnswer);
  if (!batch->members.empty()) batcher_.env_.trace.reached(Probe::joined_batch_left);
  size_t position = part.position;
  for (Request* request : part.requests) {
    Request& orphan = batch->orphans.emplace_back(*request->spec, request->args(), request->meta);
    orphan.keep_args();
    orphan.meta.permissions = batch->permissions.emplace_front(request->meta.permissions);
    orphan.connection = request->connection;
    orphan.number = request->number;
    CHECK(batch->call.requests[position] == request);
    batch->call.requests[position++] = &orphan;
    request->settle(Dispatcher::outcome_without_answer(batch->call), Dispatcher::kNoAnswer);
  }
}

}  // namespace mneme::node
