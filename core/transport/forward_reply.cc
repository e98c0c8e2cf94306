#include "core/transport/forward_reply.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"
#include "core/protocol/reply_reader.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

constexpr size_t kMaxForwardReplyBytes =
    2 * limits::kMaxReplyBytes + limits::kMaxScriptReplyBytes + limits::kMaxPublishedBytes;
constexpr size_t kMaxReplies = limits::kMaxBatchBytes / kv::kBatchCommandBytes;  // no batch has more commands
constexpr size_t kBytesAroundChunk = 128;  // more than the frame's header and authentication code

constexpr uint8_t kContinues = 1;
constexpr uint8_t kWasCostly = 2;
constexpr char kRefusalMark = 0;  // no canonical reply begins with it

std::unexpected<Error> malformed_reply() { return fail(ErrorCode::kCorrupt, "a forwarded reply is malformed"); }

std::string encode_refusal(const kv::Refusal& refusal) {
  std::string bytes(1, kRefusalMark);
  Writer out(bytes);
  out.u8(static_cast<uint8_t>(refusal.reason));
  out.u64(refusal.number);
  out.u64(refusal.second_number);
  return bytes;
}

Result<kv::Refusal> decode_refusal(std::string_view bytes) {
  Reader in(bytes.substr(1));
  const kv::Refusal refusal{static_cast<kv::Refusal::Reason>(in.u8()), in.u64(), in.u64()};
  if (!in.ok() || !in.at_end() || !refusal || refusal.reason > kv::Refusal::kLastReason) return malformed_reply();
  return refusal;
}

constexpr uint8_t kReceiptKind = 2;  // Stands in the byte in which a message says whether it is sharded.

// Calls put(bytes) for the parts of the content, in order.
template <class Put>
void for_each_content_part(const replica::Call& call, Put put) {
  const auto put_number = [&](auto number) { put({reinterpret_cast<const char*>(&number), sizeof number}); };
  const auto put_blob = [&](std::string_view text) {
    put_number(static_cast<uint32_t>(text.size()));
    put(text);
  };
  if (call.outcome != Outcome::kDone) {
    put_number(call.leader.value);
    return put_blob(std::string_view(call.reason).substr(0, limits::kMaxReasonBytes));
  }
  put_number(static_cast<uint32_t>(call.requests.size()));
  for (const Request* request : call.requests) {
    if (request->refusal)
      put_blob(encode_refusal(request->refusal));
    else
      put_blob(request->text);
  }
  for (uint32_t position = 0; position < call.requests.size(); ++position) {
    if (const replica::Receipt& receipt = call.requests[position]->receipt) {
      std::string encoded;
      receipt.encode(encoded);
      put_number(position);
      put_number(kReceiptKind);
      put_blob(encoded);
      put_blob({});
    }
    for (const kv::Publication& message : call.requests[position]->published) {
      put_number(position);
      put_number(static_cast<uint8_t>(message.is_sharded));
      put_blob(message.channel);
      put_blob(message.message);
    }
  }
}

std::optional<uint32_t> take_u32(std::string_view& rest) {
  if (rest.size() < sizeof(uint32_t)) return std::nullopt;
  const uint32_t number = Reader(rest).u32();
  rest.remove_prefix(sizeof number);
  return number;
}

}  // namespace

void put_forward_reply(Outbox& outbox, uint64_t request, const replica::Call& call, size_t chunk_bytes) {
  CHECK(call.outcome != Outcome::kPending);
  size_t left = 0;
  for_each_content_part(call, [&](std::string_view part) { left += part.size(); });
  outbox.reserve(left + (left / chunk_bytes + 1) * kBytesAroundChunk);
  const uint8_t flags = call.was_costly ? kWasCostly : 0;
  std::string chunk;
  chunk.reserve(std::min(left, chunk_bytes));
  for_each_content_part(call, [&](std::string_view part) {
    while (!part.empty()) {
      const size_t bytes = std::min(part.size(), chunk_bytes - chunk.size());
      chunk += part.substr(0, bytes);
      part.remove_prefix(bytes);
      left -= bytes;
      if (left > 0 && chunk.size() < chunk_bytes) continue;
      outbox.put(protocol::FrameType::kForwardReply, [&](std::string& out) {
        Writer writer(out);
        writer.u64(request);
        writer.u8(static_cast<uint8_t>(call.outcome));
        writer.u8(left == 0 ? flags : kContinues);
        writer.raw(chunk);
      });
      chunk.clear();
    }
  });
  CHECK(chunk.empty());
  for (Request* one : call.requests) outbox.keep(std::move(one->held));
}

Result<void> ForwardReplyReader::take(std::string_view body) {
  Reader reader(body);
  const uint64_t request = reader.u64();
  const auto outcome = static_cast<Outcome>(reader.u8());
  const uint8_t flags = reader.u8();
  if (!reader.ok() || flags > kWasCostly) return malformed_reply();
  std::string_view rest = as_text(reader.raw(reader.remaining()));
  content_.bytes += rest.size();
  if (content_.bytes > kMaxForwardReplyBytes) return fail(ErrorCode::kTooLarge, "a forwarded reply is too long");
  std::string joined = std::exchange(content_.unread, {});
  if (!joined.empty()) rest = joined += rest;
  if (outcome == Outcome::kDone) {
    replica::Call* const call = forwards_.find(request);
    if (call != nullptr) call->was_costly = flags == kWasCostly;
    TRY(read_replies(rest, call));
    if (has_all_replies()) TRY(read_messages(rest));
  }
  if (flags != kContinues) return finish(request, outcome, rest);
  content_.unread = rest.size() == joined.size() ? std::move(joined) : std::string(rest);
  return {};
}

Result<void> ForwardReplyReader::read_replies(std::string_view& rest, const replica::Call* call) {
  if (!content_.count) content_.count = take_u32(rest);
  if (content_.count > kMaxReplies) return fail(ErrorCode::kTooLarge, "a forwarded reply has too many parts");
  while (!rest.empty() && !has_all_replies()) {
    if (content_.missing == 0) {
      const std::optional<uint32_t> bytes = take_u32(rest);
      if (!bytes) return {};
      if (*bytes > kMaxForwardReplyBytes) return malformed_reply();
      begin_reply(*bytes, call);
    }
    const std::string_view part = rest.substr(0, content_.missing);
    rest.remove_prefix(part.size());
    content_.missing -= part.size();
    if (!content_.is_kept) continue;
    content_.replies.back().text += part;
    if (content_.missing == 0) TRY(end_reply());
  }
  return {};
}

Result<void> ForwardReplyReader::end_reply() {
  replica::PendingForwards::Reply& reply = content_.replies.back();
  if (reply.text.starts_with(kRefusalMark))
    reply.refusal = TRY(decode_refusal(reply.text));
  else if (protocol::reply_length(reply.text).value_or(SIZE_MAX) != reply.text.size())
    return malformed_reply();
  return {};
}

void ForwardReplyReader::begin_reply(size_t bytes, const replica::Call* call) {
  replica::ReplyMemory& memory = forwards_.reply_memory;
  const size_t position = content_.replies.size();
  const kv::CommandSpec* spec = call && position < call->requests.size() ? call->requests[position]->spec : nullptr;
  replica::PendingForwards::Reply& reply = content_.replies.emplace_back();
  content_.missing = bytes;
  content_.is_kept = spec ? memory.has_room(*spec, bytes, content_.reply_bytes) : bytes <= memory.kShortBytes;
  content_.reply_bytes += bytes;
  if (content_.is_kept) {
    reply.text.reserve(bytes);
    reply.held = memory.hold(bytes);
  } else if (spec && call->answers_at_once) {
    reply.refusal = {kv::Refusal::kDeferred};  // the replies before it may be those of other clients
  } else if (spec) {
    memory.refuse(*spec, reply.text);
  }
}

Result<void> ForwardReplyReader::read_messages(std::string_view& rest) {
  replica::ReplyMemory& memory = forwards_.reply_memory;
  for (Reader reader(rest); !reader.at_end(); rest = rest.substr(rest.size() - reader.remaining())) {
    const uint32_t position = reader.u32();
    const uint8_t kind = reader.u8();
    const std::string_view channel = reader.blob();
    const std::string_view message = reader.blob();
    if (!reader.ok()) break;  // the next frame has the rest
    const size_t bytes = channel.size() + message.size();
    if (position >= content_.replies.size() || bytes > limits::kMaxLargeCommandBytes) return malformed_reply();
    replica::Receipt& receipt = content_.replies[position].receipt;
    if (kind == kReceiptKind) {
      Reader encoded(channel);
      receipt = replica::Receipt::decode(encoded);
      if (!encoded.ok()) return malformed_reply();
      continue;
    }
    const size_t earlier = std::exchange(content_.message_bytes, content_.message_bytes + bytes);
    if (!memory.has_room_for_messages(bytes, earlier)) {
      receipt.is_lost = true;
      continue;
    }
    content_.replies[position].published.push_back({std::string(channel), std::string(message), kind != 0});
    content_.replies[position].held.add(memory.hold(bytes));
  }
  return {};
}

Result<void> ForwardReplyReader::finish(uint64_t request, Outcome outcome, std::string_view rest) {
  Reader reader(rest);
  std::string_view reason;
  NodeId leader;
  if (outcome == Outcome::kNotDone || outcome == Outcome::kUnknown) {
    leader = reader.id<NodeId>();
    reason = reader.blob().substr(0, limits::kMaxReasonBytes);  // each request gets a copy
  } else if (outcome != Outcome::kDone) {
    return fail(ErrorCode::kCorrupt, "a forwarded reply has no known outcome");
  }
  if (!reader.ok() || !reader.at_end() || (outcome == Outcome::kDone && !has_all_replies())) return malformed_reply();
  Content content = std::exchange(content_, {});
  if (!forwards_.answered(request, outcome, content.replies, reason, leader))
    return fail(ErrorCode::kCorrupt, "a forwarded reply has another number of replies than the request");
  return {};
}

}  // namespace mneme::node
