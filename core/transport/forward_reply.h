// The outcome of a forwarded batch, on its way back to the client's node. `blob`: a 4-byte length and the bytes.
//
//   kForwardReply  request number u64, outcome u8, flags u8, content
//
//   flags          1 the next frame continues this reply
//                  2 Call::was_costly
//   content        if kDone: number of replies u32, a blob for each reply; then for each published message
//                  the position of its request u32, and the message (kv::Publication). A replica::Receipt precedes the
//                  messages of its request, in the form of a message: 2 u8, the receipt as a blob, an empty blob
//                  otherwise: node id of the leader u64 (0: unknown), the reason as a blob
//   reply          canonical; or a kv::Refusal: 0 u8, reason u8, its two numbers u64
//
// Long content goes into several kForwardReply frames in a row, because a frame has a bound. Neither side gathers the
// content in one string: each reply is copied once, and counts in replica::ReplyMemory. No function suspends.
#pragma once

#include <string>
#include <vector>

#include "core/replica/pending_forwards.h"
#include "core/transport/outbox.h"

namespace mneme::node {

// Appends the frames for a settled call. The outbox takes over the memory that the call's requests hold.
void put_forward_reply(Outbox& outbox, uint64_t request, const replica::Call& call, size_t chunk_bytes);

// Reads the frames of one connection, and settles the calls.
class ForwardReplyReader {
 public:
  explicit ForwardReplyReader(replica::PendingForwards& forwards) : forwards_(forwards) {}

  // Fails with kCorrupt or kTooLarge if the frame is malformed; the connection must then end.
  Result<void> take(std::string_view body);

 private:
  // The state of the outcome whose content is arriving.
  struct Content {
    size_t bytes = 0;
    std::string unread;             // the beginning of a number, a message or a reason
    std::optional<uint32_t> count;  // The number of replies.
    std::vector<replica::PendingForwards::Reply> replies;
    size_t reply_bytes = 0;  // announced so far
    size_t missing = 0;      // Bytes that the last reply still lacks.
    bool is_kept = false;    // If false, the last reply is skipped.
    size_t message_bytes = 0;
  };

  // These remove from `rest` what they have read. `call` is null if it is settled already.
  Result<void> read_replies(std::string_view& rest, const replica::Call* call);
  void begin_reply(size_t bytes, const replica::Call* call);
  Result<void> end_reply();
  Result<void> read_messages(std::string_view& rest);
  bool has_all_replies() const { return content_.count == content_.replies.size() && content_.missing == 0; }
  Result<void> finish(uint64_t request, replica::Outcome outcome, std::string_view rest);

  replica::PendingForwards& forwards_;
  Content content_;
};

}  // namespace mneme::node
