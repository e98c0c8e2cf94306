// The session table: stores replies, so that a retried command gets its first reply and is not executed again.
//
// This is the mechanism of the Raft thesis, section 6.3. A client opens a session and numbers its commands. With each
// command it sends an ack: the number up to which it has received all replies. The state machine calls:
//
//   auto [verdict, kept] = sessions.admit(id, sequence, slot, ack, now_ms);
//   // kRepeat: reply with *kept. kExecute: execute the command, then:
//   sessions.keep(id, sequence, slot, replies);
//
// The table keeps every reply above the ack, by (sequence, slot), so a client that pipelines may retry its commands in
// any order. A transaction has one sequence number, under which the replies of all its commands are kept.
//
// Several shards. All sessions are opened in one group (the meta group), which assigns ascending ids. Another shard
// adds a session when the first command with that session arrives. A shard must never add a session that it once
// removed: the replies are lost, so a retry would execute a command twice. The table therefore stores forgotten(), the
// highest id that it ever removed. A session with a higher id that is not in the table was never there, so it can be
// added without replies. Any other session that is not in the table is refused. This includes some that the shard never
// had, namely those first used here after a younger one was removed; their clients open another session. A split copies
// the table including forgotten(), so both shards still answer retries of what was executed before.
//
// The table is replicated state: it changes only by log entries, and `now_ms` is log time. Its bounds:
//   - Tuning::max_sessions sessions. To add another one, the table removes the least recently used, ties by id.
//   - Tuning::session_replies replies and session_bytes in a session. Beyond that its commands are refused until
//     the client acknowledges replies.
//   - kept_reply_bytes for one sequence number. Of longer replies the table keeps an empty string, and a retry gets an
//     error which says that the command was executed.
//   - session_idle without use. From then on the session counts as unknown; sweep() frees its memory later.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/store/ids.h"
#include "core/store/limits.h"
#include "core/store/recount.h"
#include "core/store/tuning.h"

namespace mneme::kv {

inline constexpr int64_t kSessionIdleMs = Tuning().session_idle / 1ms;  // of real nodes

// Memory of a session in bytes_used(), without its replies.
inline constexpr size_t kSessionBytes = 256;

// The replies to one sequence number: of a command, or of all commands of a transaction.
struct KeptReplies {
  uint64_t sequence = 0;
  uint16_t slot = 0;    // of the first key; kNoSlot without keys
  std::string replies;  // canonical, each with a 4-byte length in front
};

struct Session {
  int64_t last_used_ms = 0;       // log time
  uint64_t acknowledged = 0;      // highest ack: commands up to this number are refused, their replies are removed
  std::vector<KeptReplies> kept;  // sorted by (sequence, slot)
  uint64_t kept_digest = 0;       // sum of the digests of `kept`
  size_t kept_bytes = 0;          // memory of `kept`
};

class SessionTable {
 public:
  explicit SessionTable(const Tuning& tuning = {})
      : capacity_(tuning.max_sessions),
        max_replies_(tuning.session_replies),
        max_bytes_(tuning.session_bytes),
        idle_ms_(tuning.session_idle / 1ms) {}

  // True if session `id` was certainly never in this table, so that open() may add it.
  bool never_seen(SessionId id) const { return id > forgotten_ && !sessions_.contains(id.value); }
  // The highest id of all removed sessions; 0: none was removed.
  SessionId forgotten() const { return forgotten_; }
  // Adds session `id`, which must not be in the table. Returns the number of sessions removed to make room.
  size_t open(SessionId id, int64_t now_ms);
  // Removes the session. False if it is unknown.
  bool close(SessionId id, int64_t now_ms);

  // Marks the session as used. False if it is unknown.
  bool use(SessionId id, int64_t now_ms);

  enum class Verdict {
    kExecute,       // new: execute the command, then call keep()
    kRepeat,        // executed before: reply with Admission::kept
    kUnknown,       // refuse: the session is unknown or was idle for too long
    kAcknowledged,  // refuse: the client has acknowledged the reply, so it is removed
    kFull           // refuse: the session holds too many replies that are not acknowledged
  };
  struct Admission {
    Verdict verdict;
    const KeptReplies* kept = nullptr;  // only with kRepeat; valid until the table changes
  };
  // Decides about command `sequence`. Also applies `ack` and marks the session as used.
  Admission admit(SessionId id, uint64_t sequence, uint16_t slot, uint64_t ack, int64_t now_ms);
  // Stores the replies of an executed command. Does nothing if the command has removed its own session.
  void keep(SessionId id, uint64_t sequence, uint16_t slot, std::string replies);

  // Removes up to `max_removed` sessions that were idle for too long. Returns their number.
  size_t sweep(int64_t now_ms, size_t max_removed);
  // Whether sweep() would remove a session.
  bool sweep_pending(int64_t now_ms) const;

  // Splits the table with its shard: copies all sessions to `to`, which must be empty, and moves the replies of slots
  // from `at` on there. Replies without a slot are copied, because a retry may go to either shard.
  void split(uint16_t at, SessionTable& to);

  size_t size() const { return sessions_.size(); }
  uint64_t digest() const { return digest_; }
  size_t bytes_used() const { return bytes_used_; }

  // Sorted by id. Includes idle sessions that are not swept yet.
  const std::map<uint64_t, Session>& all() const { return sessions_; }

  // The ids of the sessions that were added, changed or removed since the last call; for a flush.
  std::set<uint64_t> take_changed() { return std::exchange(changed_, {}); }
  // Last use i64, acknowledged u64, and for each kept reply: sequence u64, slot u16, a 4-byte length and the bytes.
  static std::string encode(const Session& session);

  // For loading, in ascending order of ids. False if the input is unsorted, malformed or exceeds a bound.
  bool restore(SessionId id, std::string_view encoded);
  bool restore(SessionId id, int64_t last_used_ms, uint64_t acknowledged);
  // Adds a reply to the session that was restored last.
  bool restore_reply(uint64_t sequence, uint16_t slot, std::string replies);
  void restore_forgotten(SessionId id) { forgotten_ = id; }

 private:
  friend Recount;

  using Sessions = std::map<uint64_t, Session>;
  bool idle_too_long(int64_t last_used_ms, int64_t now_ms) const { return now_ms - last_used_ms >= idle_ms_; }
  Session* find(SessionId id, int64_t now_ms);
  void note_use(SessionId id, Session& session, uint64_t ack, int64_t now_ms);
  void touch(uint64_t id, Session& session, int64_t now_ms);
  void insert_reply(Session& session, std::vector<KeptReplies>::iterator at, KeptReplies kept);
  void drop_reply(Session& session, const KeptReplies& kept);
  void acknowledge(Session& session, uint64_t ack);
  void remove(Sessions::iterator session);
  static uint64_t digest_of(uint64_t id, const Session& session);

  size_t capacity_;
  size_t max_replies_;
  size_t max_bytes_;
  int64_t idle_ms_;
  Sessions sessions_;
  std::set<std::pair<int64_t, uint64_t>> by_use_;  // (last use, id) of all sessions
  SessionId forgotten_;
  uint64_t digest_ = 0;  // sum of digest_of() over all sessions
  size_t bytes_used_ = 0;
  std::set<uint64_t> changed_;
};

}  // namespace mneme::kv
