#include "core/transport/forwarding.h"

#include <deque>

#include "core/base/store_probes.h"
#include "core/base/tuning.h"
#include "core/fiber/scope.h"
#include "core/protocol/reply_reader.h"

namespace mneme::node {

using protocol::FrameType;
using replica::Outcome;
using replica::Request;

namespace {

// Bodies of the frames that carry requests to a leader and their outcomes back. `blob`: a 4-byte length and the bytes.
//
//   kForward       request number u64, group u64, batch (core/kv/batch.h) whose origin is the sender
//   kForwardInTerm the same, with a term u64 before the batch; in any other term the receiver refuses it
//   kForwardReply  request number u64, outcome u8, 1 if the next frame continues this reply u8, content
//
//   content        of kDone: number of replies u32, a blob for each reply; then for each published message
//                  the position of its request u32, and the message (replica::Published)
//                  otherwise: node id of the leader u64 (0: unknown), the reason as a blob
//
// Long content goes into several kForwardReply frames in a row, because a frame has a bound.
constexpr size_t kMaxForwardReplyBytes = 3 * limits::kMaxReplyBytes + limits::kMaxPublishedBytes;
constexpr size_t kMaxReplies = limits::kMaxEntryBytes / kv::kBatchCommandBytes;  // no batch has more commands

void put_reply(Outbox& outbox, uint64_t request, const replica::Call& call, size_t piece_bytes) {
  std::string content;
  Writer content_writer(content);
  if (call.outcome == Outcome::kDone) {
    content_writer.u32(static_cast<uint32_t>(call.requests.size()));
    for (const Request* request : call.requests) content_writer.blob(request->text);
    for (size_t position = 0; position < call.requests.size(); ++position) {
      for (const replica::Published& message : call.requests[position]->published) {
        content_writer.u32(static_cast<uint32_t>(position));
        message.encode(content);
      }
    }
  } else {
    content_writer.id(call.leader);
    content_writer.blob(std::string_view(call.reason).substr(0, limits::kMaxReasonBytes));
  }
  std::string_view rest = content;
  do {
    const std::string_view piece = rest.substr(0, piece_bytes);
    rest.remove_prefix(piece.size());
    outbox.put(FrameType::kForwardReply, [&](std::string& out) {
      Writer writer(out);
      writer.u64(request);
      writer.u8(static_cast<uint8_t>(call.outcome));
      writer.u8(rest.empty() ? 0 : 1);
      writer.raw(piece);
    });
  } while (!rest.empty());
}

// Reads the messages at the end of a reply into the requests of `call`, which may be null. False: they are malformed.
bool take_published(Reader& reader, const replica::Call* call) {
  // The replica here may have applied a part of the entry, and so have added some of the same messages.
  if (call && !reader.at_end())
    for (Request* request : call->requests) request->published.clear();
  while (!reader.at_end()) {
    const uint32_t position = reader.u32();
    replica::Published message = replica::Published::decode(reader);
    if (!call) continue;
    if (!reader.ok() || position >= call->requests.size() ||
        message.channel.size() + message.message.size() > limits::kMaxCommandBytes)
      return false;
    call->requests[position]->published.push_back(std::move(message));
  }
  return true;
}

// A batch of another node. Owns the payload, because the requests refer to it and the connection's buffer changes.
struct Served {
  // Counts from the arrival on: any number of batches may arrive before the fiber of the first one runs.
  explicit Served(size_t& all) : count(++all) {}
  ~Served() { --count; }
  Served(const Served&) = delete;

  size_t& count;
  std::string payload;
  std::deque<Request> requests;
  kv::BatchHeader header;
};

// Sets header and requests from the payload. Returns why this node cannot execute the batch; empty: it can.
std::string decode(Served& served) {
  auto batch = kv::BatchReader::open(served.payload);
  if (!batch) return batch.error().message;
  served.header = batch->header();
  kv::CommandMeta meta;
  std::vector<std::string_view> args;
  std::string error;
  while (batch->next(meta, args)) {
    const kv::CommandSpec* spec = kv::store_commands().check(args, error, kv::Sender::kNode);
    if (!spec) return "this node does not know one of the commands";
    served.requests.emplace_back(*spec, args, meta);
  }
  return {};
}

}  // namespace

bool Forwarding::send(NodeId to, replica::Call& call) {
  Outbox* outbox = connections_.outbox(to);
  if (!outbox) return false;
  call.forwarded_to = to;
  const replica::Replica* here = replicas_.find(call.group);
  call.forwarded_at = here ? here->raft().status().term : Term();
  call.bound_to_term = call.cluster_version >= 2 && call.writes && here && here->raft().status().leader.node() == to;
  outbox->put(call.bound_to_term ? FrameType::kForwardInTerm : FrameType::kForward, [&](std::string& out) {
    Writer writer(out);
    writer.u64(call.origin.request);
    writer.id(call.group);
    if (call.bound_to_term) writer.id(call.forwarded_at);
    writer.raw(call.encoded());
  });
  replicas_.forwards().watch(call);
  env_.trace.reached(Probe::forwarded_to_leader);
  return true;
}

Result<void> Forwarding::take_reply(std::string_view body, std::string& pieces) {
  Reader reader(body);
  const uint64_t request = reader.u64();
  const auto outcome = static_cast<Outcome>(reader.u8());
  const uint8_t more = reader.u8();
  if (!reader.ok() || more > 1) return fail(ErrorCode::kCorrupt, "a forwarded reply is malformed");
  if (more == 1 || !pieces.empty()) {
    if (pieces.size() + reader.remaining() > kMaxForwardReplyBytes)
      return fail(ErrorCode::kTooLarge, "a forwarded reply is too long");
    pieces += as_text(reader.raw(reader.remaining()));
    if (more == 1) return {};
  }
  const std::string whole = std::exchange(pieces, {});
  if (!whole.empty()) reader = Reader(whole);
  std::vector<std::string_view> replies;
  std::string_view reason;
  NodeId leader;
  if (outcome == Outcome::kDone) {
    const uint32_t count = reader.u32();
    if (count > kMaxReplies) return fail(ErrorCode::kTooLarge, "a forwarded reply has too many parts");
    for (uint32_t i = 0; i < count && reader.ok(); ++i) {
      std::string_view reply = reader.blob();
      auto length = protocol::reply_length(reply);
      if (!length || *length != reply.size()) return fail(ErrorCode::kCorrupt, "a forwarded reply is malformed");
      replies.push_back(reply);
    }
    if (!take_published(reader, replicas_.forwards().find(request)))
      return fail(ErrorCode::kCorrupt, "a forwarded reply is malformed");
  } else if (outcome == Outcome::kNotDone || outcome == Outcome::kUnknown) {
    leader = reader.id<NodeId>();
    reason = reader.blob().substr(0, limits::kMaxReasonBytes);  // each request gets a copy
  } else {
    return fail(ErrorCode::kCorrupt, "a forwarded reply has no known outcome");
  }
  if (!reader.ok() || !reader.at_end()) return fail(ErrorCode::kCorrupt, "a forwarded reply is malformed");
  if (const replica::Call* call = replicas_.forwards().find(request))
    env::log(env_.trace, env::Level::kDebug, "peers", "group {}: n{}->here forward-reply", call->group.value,
             call->forwarded_to.value);
  if (!replicas_.forwards().answered(request, outcome, replies, reason, leader))
    return fail(ErrorCode::kCorrupt, "a forwarded reply has another number of replies than the request");
  return {};
}

void Forwarding::take_request(fiber::Scope& scope, NodeId from, FrameType type, std::string_view body) {
  Reader reader(body);
  const uint64_t request = reader.u64();
  const GroupId group = reader.id<GroupId>();
  const Term term = type == FrameType::kForwardInTerm ? reader.id<Term>() : Term();
  env::log(env_.trace, env::Level::kDebug, "peers", "group {}: n{}->here forward", group.value, from.value);
  auto answer = [this, from, request](const replica::Call& call) {
    if (Outbox* outbox = connections_.outbox(from)) put_reply(*outbox, request, call, env_.tuning.forward_piece_bytes);
  };
  auto served = std::make_shared<Served>(served_);
  served->payload = as_text(reader.raw(reader.remaining()));
  std::string why = decode(*served);
  if (why.empty() && served_ > env_.tuning.forwards) why = "the leader serves too many forwarded requests";
  if (why.empty() && !replicas_.find(group)) why = "this node has no replica of the shard";
  if (!why.empty()) {
    replica::Call refused(env_.scheduler, group, {}, {});
    refused.settle(Outcome::kNotDone, why);
    return answer(refused);
  }
  scope.spawn("forward", [this, group, term, served, answer, from] {
    std::vector<Request*> requests;
    for (Request& one : served->requests) requests.push_back(&one);
    replica::Call call(env_.scheduler, group, served->header.origin, std::move(requests));
    call.epoch = served->header.epoch;
    replica::Replica* replica = replicas_.find(group);
    if (!replica) {
      call.settle(Outcome::kNotDone, "this node has no replica of the shard");
    } else if (term && term != replica->raft().status().term) {
      call.leader = replica->raft().status().leader.node();
      call.settle(Outcome::kNotDone, "the shard has had an election");
    } else if (call.writes) {
      call.payload = served->payload;
      if (!liveness_.refuse(*replica, call)) replica->propose(call);
    } else {
      replica->read(call);
    }
    // The sender has a deadline of its own; this one only bounds how long the call is kept here.
    auto waited = fiber::with_deadline(env_.scheduler, env_.clock.timers(),
                                       env_.clock.now() + 2 * config_.request_timeout, [&]() -> Result<void> {
                                         call.wait();
                                         return {};
                                       });
    if (!waited) call.settle(call.writes ? Outcome::kUnknown : Outcome::kNotDone, "the leader reached its time limit");
    // The connection back to the sender may be new, because this request was the first use of it.
    (void)fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + config_.heartbeat_interval,
                               [&]() -> Result<void> {
                                 connections_.wait_for_connection(from);
                                 return {};
                               });
    answer(call);
  });
}

}  // namespace mneme::node
