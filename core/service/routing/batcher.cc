#include "core/service/routing/batcher.h"

#include <algorithm>
#include <list>

#include "core/base/store_probes.h"
#include "core/base/store_sites.h"
#include "core/kv/staging.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

constexpr size_t kUsualShards = 16;
constexpr Duration kLatestJoin = 40ms;  // upper bound of the pause that Site::kLateJoin draws

// A deferred read costs two attempts. After each, so many reads of its shard go alone. So if all keys are in files, 6 %
// of the reads are tried in vain; if one in 100 is, 86 % are still joined.
constexpr size_t kLoneReadsForDeferred = 16;

bool is_plain_command_on_keys(const Request& request) {
  return request.spec->first_key != 0 && (!request.spec->is(kv::kInternal) || request.spec->is(kv::kRead)) &&
         !request.spec->lists() && !(request.meta.flags & kv::kInTransaction);
}

bool may_share_entry(const Request* request) {
  return is_plain_command_on_keys(*request) && request->spec->is_cheap() &&
         kv::has_short_reply(*request->spec, request->args());
}

bool may_share_read(const Request* request) { return is_plain_command_on_keys(*request); }

}  // namespace

struct Batcher::Batch {
  Batch(fiber::Scheduler& scheduler, GroupId group, const kv::Origin& origin, std::span<Request* const> requests)
      : call(scheduler, group, origin, {requests.begin(), requests.end()}) {}

  std::list<Request> orphans;  // take the places of the requests of members that have left
  replica::Call call;
  boost::container::small_vector<Member*, 8> members;
  size_t bytes = 0;  // of the encoded commands
  Dispatcher::Place place = Dispatcher::Place::kLeader;
  NodeId asked;  // 0: not sent
};

bool Batcher::fits(size_t commands, size_t bytes) const {
  bytes += kv::kBatchHeaderBytes;
  return commands <= env_.tuning.batch_commands && bytes <= env_.tuning.long_request_bytes &&
         !kv::needs_staging(bytes, map_.map().rules(), env_.tuning);
}

std::shared_ptr<Batcher::Batch> Batcher::open(GroupId group, std::span<Request* const> requests) {
  auto batch = std::make_shared<Batch>(env_.scheduler, group, dispatcher_.next_origin(), requests);
  batch->call.epoch = dispatcher_.epoch_of(group);
  if (!batch->call.writes && dispatcher_.has_ready_follower(group) &&
      env_.clock.now() >= shards_[group].reads_here_from)
    batch->place = Dispatcher::Place::kHere;
  unsent_.push_back(batch);
  opened_.notify_one();
  return batch;
}

void Batcher::run() {
  for (uint64_t turn = 0;; ++turn) {
    opened_.wait_until([this] { return !unsent_.empty(); });
    // Simulated clients hardly ever send at the same moment.
    if (env_.random.rarely(Site::kLateJoin, turn))
      env_.clock.sleep_for(env_.scheduler, env_.random.draw_below(kLatestJoin, Site::kLateJoin, turn, 0));
    for (const std::shared_ptr<Batch>& batch : unsent_) {
      Shard& shard = shards_[batch->call.group];
      (batch->call.writes ? shard.writes : shard.reads).reset();
      if (!batch->members.empty()) send(*batch);
    }
    unsent_.clear();
  }
}

void Batcher::send(Batch& batch) {
  replica::Call& call = batch.call;
  const bool is_shared = batch.members.size() > 1 || !batch.orphans.empty();
  if (is_shared) env_.trace.reached(call.writes ? Probe::writes_joined : Probe::reads_joined);
  call.answers_at_once = !call.writes && (is_shared || batch.place == Dispatcher::Place::kHere);
  dispatcher_.announce(call);
  batch.asked = dispatcher_.send(call, batch.place, kNever);
  if (call.outcome != Outcome::kPending) return settled(batch);
  call.on_settled = [this, &batch] { settled(batch); };
}

void Batcher::settled(Batch& batch) {
  if (batch.place == Dispatcher::Place::kLeader) dispatcher_.note_outcome(batch.call, batch.asked);
  for (Member* member : batch.members)
    if (--member->unsettled_ == 0) member->settled_.notify_one();
}

// --- Member

Batcher::Member::Member(Batcher& batcher, std::span<Request* const> requests, bool joins_reads)
    : batcher_(batcher), settled_(batcher.env_.scheduler) {
  const shard::Map& map = batcher.map_.map();
  if (!map.rules().shared_batches) {
    rest_.assign(requests.begin(), requests.end());
    return;
  }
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
  const bool writes = replica::writes(requests);
  if ((!writes && !joins_reads) || !std::ranges::all_of(requests, writes ? may_share_entry : may_share_read)) return;
  size_t bytes = 0;
  for (const Request* request : requests) bytes += kv::BatchBuilder::encoded_size(request->args());
  if (!batcher_.fits(requests.size(), bytes)) return;
  Shard& shard = batcher_.shards_[part.group];
  if (!writes && shard.lone_reads > 0) {
    shard.lone_reads -= std::min(shard.lone_reads, requests.size());
    return;
  }
  std::weak_ptr<Batch>& open = writes ? shard.writes : shard.reads;
  part.batch = open.lock();
  // A batch has one epoch, which must be that of the map by which each of its parts was routed.
  if (part.batch && part.batch->call.epoch == batcher_.dispatcher_.epoch_of(part.group) &&
      batcher_.fits(part.batch->call.requests.size() + requests.size(), part.batch->bytes + bytes)) {
    std::vector<Request*>& all = part.batch->call.requests;
    part.position = all.size();
    if (writes) requests.front()->meta.flags |= kv::kNextClient;
    all.insert(all.end(), requests.begin(), requests.end());
  } else {
    open = part.batch = batcher_.open(part.group, requests);
  }
  part.batch->bytes += bytes;
  part.batch->members.push_back(this);
  reads_here_ |= part.batch->place == Dispatcher::Place::kHere;
  ++unsettled_;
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
  if (!wait_until(deadline)) give_up(/*only_here=*/false);
  for (const Part& part : parts_) {
    if (!part.batch) continue;
    const replica::Call& call = part.batch->call;
    if (call.was_costly) summary.costly = part.group;
    if (!call.answers_at_once) continue;
    // The reads behind a deferred one must not show an earlier state than it does.
    const auto deferred = std::ranges::find_if(part.requests, &Request::is_deferred);
    for (Request* request : std::ranges::subrange(deferred, part.requests.end()))
      request->settle(Outcome::kNotDone, "the read cannot be answered at once");
    summary.has_reads_left |= part.requests.back()->outcome == Outcome::kNotDone;
    if (deferred == part.requests.end()) continue;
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
    orphan.connection = request->connection;
    orphan.number = request->number;
    batch->call.requests[position++] = &orphan;
    request->settle(Dispatcher::outcome_without_answer(batch->call), Dispatcher::kNoAnswer);
  }
}

}  // namespace mneme::node
