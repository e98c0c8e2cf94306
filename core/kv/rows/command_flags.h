// The flags of a command's row (command.h), with one enum for each purpose.
//
//   constexpr CommandFlags kShows = kRead | kLongReply | kVersion4;   // `|` combines all enums
//   if (spec.is(kLongReply)) ...                                      // tests one bit
//
// A new flag takes the next bit of its enum; widen the enum if it is full. A new enum also goes into CommandFlags.
// The values are never stored, sent or hashed, so they may change.
#pragma once

#include <cstddef>
#include <cstdint>
#include <type_traits>

namespace mneme::kv {

// The flags of Redis, which COMMAND reports.
enum class RedisFlag : uint16_t {
  kWrite = 1 << 0,
  kRead = 1 << 1,
  kDenyOom = 1 << 2,  // may add data, so it is refused when memory is full
  kAdmin = 1 << 3,
  kNoScript = 1 << 4,
  kLoading = 1 << 5,
  kStale = 1 << 6,
  kFast = 1 << 7,
  kNoAuth = 1 << 8,
  kNoMulti = 1 << 9,    // refused between MULTI and EXEC
  kBlocking = 1 << 10,  // the node repeats it while its reply is a null (commands/blocking.h)
};
using enum RedisFlag;

// Where a command is executed (core/service/routing).
enum class RoutingFlag : uint8_t {
  kLocal = 1 << 0,      // executed by the connection, never by the state machine
  kMeta = 1 << 1,       // executed by the meta group, because it is about sessions
  kAllKeys = 1 << 2,    // concerns all keys of the store
  kOrdered = 1 << 3,    // with kAllKeys: all shards execute such commands in one order (locks/command_order.h)
  kPerMaster = 1 << 4,  // cluster clients combine the replies of all masters; see Config::led_keyspace
  kSearches = 1 << 5,   // with a ListFunction: asks the index that its second word names (core/search)
};
using enum RoutingFlag;

// What the arguments mean.
enum class ArgumentFlag : uint8_t {
  kContainer = 1 << 0,     // has sub-commands
  kNumKeys = 1 << 1,       // an argument says how many keys follow it; see CommandSpec::last_key
  kLongArgument = 1 << 2,  // an argument may be as long as a value, although the command has no keys
  kNamesSlot = 1 << 3,     // its third word is a hash slot
  kNamesSession = 1 << 4,  // with kMeta: its third word is a session, which the user must own
  kBlockOption = 1 << 5,   // with kBlocking: blocks only with BLOCK (commands/streams/read_arguments.h)
};
using enum ArgumentFlag;

// What the reply contains, which bounds its size (core/service/frontend/reply_size.h).
enum class ReplyFlag : uint8_t {
  kReturnsValues = 1 << 0,       // its reply has the values of its keys, or of fields
  kOptionReturnsValue = 1 << 1,  // the same, but only with the option GET
  kLongReply = 1 << 2,           // its reply may have any length
  kReturnsAnyValue = 1 << 3,     // returns values of keys that it does not name, so it needs all keys
  kPops = 1 << 4,                // removes the elements that it returns
};
using enum ReplyFlag;

// What a command does to the data, which mainly decides when it is allowed.
enum class EffectFlag : uint8_t {
  kMayExpire = 1 << 0,      // may give a key a time to live
  kDangerous = 1 << 1,      // in the category @dangerous
  kDrains = 1 << 2,         // with kDenyOom: adds little, and workers need it on a full disk
  kDuringRestore = 1 << 3,  // uses keys, but a shard that is loading a backup executes it
};
using enum EffectFlag;

// Commands that run a script or a function.
enum class ScriptingFlag : uint8_t {
  kScript = 1 << 0,         // may use any key; without keys it goes to the shard with slot 0
  kNamesScript = 1 << 1,    // with kScript: its second word is a SHA-1 or a name, not the source
  kCallsFunction = 1 << 2,  // with kNamesScript: its second word is the name of a function
};
using enum ScriptingFlag;

// Commands that nodes send, such as the steps of cross-shard transactions.
enum class InternalFlag : uint8_t {
  kInternal = 1 << 0,    // only nodes may send it; clients get "unknown command"
  kPassesSeal = 1 << 1,  // with kInternal: a sealed shard executes it (upkeep/reshard.h)
  kCommitStep = 1 << 2,  // no lock stops it; mainly those of transactions/messages.h
  kAddsRecord = 1 << 3,  // with kCommitStep: may leave a commit record
};
using enum InternalFlag;

// For eviction and OBJECT. Without these flags, a client's command uses its keys (table/uses/use_recorder.h).
enum class KeyUseFlag : uint8_t {
  kInspects = 1 << 0,        // does not use its keys
  kTouches = 1 << 1,         // uses them even after CLIENT NO-TOUCH ON
  kShowsUse = 1 << 2,        // the client's node completes the reply (commands/object.h)
  kShowsFrequency = 1 << 3,  // with kShowsUse: with the frequency instead of the idle time
};
using enum KeyUseFlag;

// When a connection executes a command with kLocal (core/service/frontend).
enum class LocalFlag : uint16_t {  // NOLINT(performance-enum-size): leaves room for new flags
  kImmediate = 1 << 0,             // executed at once even between MULTI and EXEC
  // Waits for the earlier commands of its pipeline: it shows or resets their effects, or changes which messages the
  // client gets and in which form.
  kAfterEarlier = 1 << 1,
  kForSubscribers = 1 << 2,  // allowed while subscribed in RESP2, where other replies look like messages
  kForSentinels = 1 << 3,    // allowed on the Sentinel port, like the group "connection" and kForSubscribers
  kUsesShards = 1 << 4,      // sends commands to shards, so it waits for the current users as those do
  kStaleUsers = 1 << 5,      // with kAdmin: does not wait until the node knows the current users
  kBeforeFounding = 1 << 6,  // the same, but only while the node is in no cluster
  kAwaitsReplicas = 1 << 7,  // outside of transactions, waits for the count that it asks for
};
using enum LocalFlag;

// The cluster version that has added a command. A row names it among its flags, but it is a number: `|` keeps the
// higher one. The default, kVersion2, also stands for version 1. Scripts in older log entries do not know newer
// commands (old/old_script_host.cc).
enum class AddedIn : uint8_t { kVersion2 = 2, kVersion3 = 3, kVersion4 = 4, kVersion6 = 6 };
using enum AddedIn;

// Flags of all `Enums`, and a cluster version. Each enum has as many bits as its type, after those of the previous one.
// Enums share words, because the compiler joins the tests in `has(a) || has(b)` only within a word.
template <class... Enums>
class FlagSet {
 public:
  template <class Flag>
  static constexpr bool kHolds = (std::is_same_v<Flag, Enums> || ...);

  constexpr FlagSet() = default;
  constexpr FlagSet(AddedIn version) : added_in_(version) {}
  template <class Flag>
    requires kHolds<Flag>
  constexpr FlagSet(Flag flag) {
    constexpr Place kPlace = place_of<Flag>();
    words_[kPlace.word] = static_cast<uint64_t>(flag) << kPlace.shift;
  }

  template <class Flag>
    requires kHolds<Flag>
  constexpr bool has(Flag flag) const {
    constexpr Place kPlace = place_of<Flag>();
    return (words_[kPlace.word] & (static_cast<uint64_t>(flag) << kPlace.shift)) != 0;
  }
  constexpr AddedIn added_in() const { return added_in_; }

  constexpr FlagSet operator|(FlagSet other) const {
    for (size_t word = 0; word < kWords; ++word) other.words_[word] |= words_[word];
    if (added_in_ > other.added_in_) other.added_in_ = added_in_;
    return other;
  }

 private:
  static constexpr size_t kWords = 2;

  // Where the bits of an enum begin.
  struct Place {
    size_t word = 0;
    size_t shift = 0;
  };

  template <class Flag>
  static consteval Place place_of() {
    constexpr bool kIsFlag[] = {std::is_same_v<Flag, Enums>...};
    constexpr size_t kBits[] = {8 * sizeof(Enums)...};
    Place place;
    for (size_t nth = 0;; ++nth) {
      if (place.shift + kBits[nth] > 64) place = {.word = place.word + 1};
      if (kIsFlag[nth]) return place;
      place.shift += kBits[nth];
    }
  }

  uint64_t words_[kWords] = {};
  AddedIn added_in_ = kVersion2;
};

// The order serves GET and SET: flags that they test together share a word, if possible its lower half.
using CommandFlags = FlagSet<RedisFlag, RoutingFlag, InternalFlag, ScriptingFlag, EffectFlag, KeyUseFlag, ArgumentFlag,
                             ReplyFlag, LocalFlag>;

template <class Flag>
concept CommandFlag = CommandFlags::kHolds<Flag>;

template <class First>
  requires CommandFlag<First> || std::is_same_v<First, AddedIn>
constexpr CommandFlags operator|(First first, CommandFlags others) {
  return others | first;
}

// Usual combinations of flags.
inline constexpr CommandFlags kWriteFast = kWrite | kFast;
inline constexpr CommandFlags kReadFast = kRead | kFast;
inline constexpr CommandFlags kGrow = kWrite | kDenyOom;
inline constexpr CommandFlags kGrowFast = kGrow | kFast;
inline constexpr CommandFlags kAnywhere = kLocal | kLoading | kStale;  // works without data and without a leader

}  // namespace mneme::kv
