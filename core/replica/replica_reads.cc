// How a replica answers a batch of reads whose read index it has applied.
//
// The requests are answered in order, each transaction in one step. If one must wait for files, those before it keep
// their replies, and the rest see a later state. That is as linearizable as if the client had sent them one by one.
#include "core/base/hash.h"
#include "core/base/store_probes.h"
#include "core/kv/errors.h"
#include "core/replica/replica.h"

namespace mneme::replica {

namespace {

using Read = kv::StateMachine::Read;

bool continues_transaction(const Request& request) {
  return (request.meta.flags & kv::kInTransaction) && !(request.meta.flags & kv::kLastOfTransaction);
}

}  // namespace

// Answers as many requests as it can, and returns why it has stopped.
Read Replica::answer_reads(Call& call) {
  Call::Reads& reads = call.reads;
  if (call.requests.size() - reads.answered > 1) applier_.prefetch(std::span(call.requests).subspan(reads.answered));
  Read stop = Read::kDone;
  size_t reply_bytes = reads.reply_bytes;
  for (size_t position = reads.answered; position < call.requests.size(); ++position) {
    Request& request = *call.requests[position];
    // After a stop this only gathers the keys that the rest will need.
    if (stop != Read::kDone && request.spec->lists()) break;
    request.text.clear();
    Read read = Read::kDone;
    if (reply_bytes > env_.tuning.reply_bytes) {
      protocol::put_error(request.text, kv::kReplyTooLong);
    } else {
      const kv::StateMachine::ReadOptions options{reads.now_ms, mix(mix(calls_.contexts()) + position), position,
                                                  request.meta.database};
      read = applier_.machine().read(*request.spec, request.args(), options, reads.demand, request.text);
    }
    applier_.reply_memory().keep(request, std::exchange(reply_bytes, reply_bytes + request.text.size()));
    if (stop == Read::kDone) stop = read;
    if (stop != Read::kDone || continues_transaction(request)) continue;
    reads.answered = position + 1;
    reads.reply_bytes = reply_bytes;
    reads.demand = nullptr;  // unpins, or a batch would hold all its keys; no key is evicted before this call ends
  }
  return stop;
}

std::optional<std::string> Replica::peek(kv::Args args, uint8_t database) {
  std::shared_ptr<kv::Demand> demand;
  std::string reply;
  const Read read = applier_.machine().read(*kv::store_commands().find(args[0]), args,
                                            {.now_ms = time_.now(), .database = database}, demand, reply);
  return read == Read::kDone ? std::optional(std::move(reply)) : std::nullopt;
}

bool Replica::serve(Call& call) {
  Call::Reads& reads = call.reads;
  if (reads.demand && reads.demand->running > 0) return false;
  if (!machine().shard().accepts(call.epoch)) {
    env_.trace.reached(Probe::stale_epoch_refused);
    call.settle(Outcome::kNotDone, kSlotsChanged);
    return true;
  }
  // Any time after the call began is right. A fixed one ends the waiting for keys that expire meanwhile.
  if (reads.now_ms == 0) reads.now_ms = time_.now();
  if (reads.awaits_time && time_entry_) return false;
  const size_t first = reads.answered;
  const Read stop = answer_reads(call);
  if (observer_ && reads.answered > first)
    observer_->read_served(id().node(), config_.group, call.origin, machine().applied(), first, reads.answered);
  if (stop == Read::kDone) {
    call.settle(Outcome::kDone);
    return true;
  }
  if (reads.demand) storage_.loader.load(reads.demand, applier_.shared_machine(), wake_if_alive_);
  reads.awaits_time = stop == Read::kExpiryDue;
  if (stop == Read::kWaiting) {
    env_.trace.reached(Probe::read_waited_for_files);
    return false;
  }
  if (raft_.status().role == raft::Role::kLeader) {
    env_.trace.reached(Probe::expiry_committed_for_read);
    if (!time_entry_) propose_time();
    if (time_entry_) return false;
  }
  call.settle(Outcome::kNotDone, "only the leader can expire keys");
  return true;
}

}  // namespace mneme::replica
