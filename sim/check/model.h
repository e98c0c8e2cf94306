// The sequential model of a key: what each operation does to its value, and which reply it gives.
//
// step() defines the model, and is the one place to change when a new kind of operation is added. shape_of() summarises
// step() so that the checkers can decide most steps by comparing two integers. A kind that it does not know only makes
// them slower.
#pragma once

#include <optional>
#include <unordered_map>
#include <vector>

#include "core/base/text.h"
#include "sim/check/history.h"

namespace mneme::check {

// Decides which values of a key no operation can tell apart.
//
// A value is *other* if no operation asks for it and no append can turn it into a value that one asks for. All other
// values are treated as one, because the same operations are possible after each of them. Two exceptions:
//   - If replies tell lengths, other values of different length are different.
//   - If the key has increments, integers are never other, nor are strings of less than two bytes, which appending can
//     turn into integers. (Longer strings that are not integers never become integers.)
class Abstraction {
 public:
  // `asked`: the values on which the reply or effect of some operation depends.
  // `appends`, `lengths`, `integers`: whether the key has appends, replies with lengths, and increments.
  Abstraction(std::vector<std::string> asked, bool appends, bool lengths, bool integers);
  bool is_other(std::string_view text) const;
  ValueId other(uint64_t length) const;

 private:
  std::vector<std::string> asked_;  // sorted
  bool appends_;
  bool lengths_;
  bool integers_;
};

// The values of a history, and those computed while checking it: sums and appended strings. With an abstraction, every
// returned id is abstract: each *other* value has the id kOther, plus its length where lengths matter. `base` must
// outlive this object.
class Values {
 public:
  explicit Values(const Interner& base) : base_(base) {}
  // Must be called before concat().
  void set_abstraction(Abstraction abstraction);

  ValueId abstract(ValueId id) const;
  ValueId intern(std::string_view text);
  // The id of a value of the history or of a computed one, without abstraction. kAbsent: there is none.
  ValueId find(std::string_view text) const;
  ValueId concat(ValueId head, ValueId tail);
  uint64_t length(ValueId id) const;
  std::optional<int64_t> integer(ValueId id) const;
  // Must not be called with an *other* value, because its content is not stored.
  std::string_view text(ValueId id) const;
  size_t memory() const;

  static bool is_other(ValueId id) { return (id & kOther) != 0; }
  static constexpr ValueId kOther = 0x80000000u;

 private:
  const Interner& base_;
  std::optional<Abstraction> abstraction_;
  Interner own_;                                // computed values; their ids begin at base_.size()
  std::unordered_map<uint64_t, ValueId> sums_;  // results of concat(), by (head, tail)
};

// Returns the state after the operation, or nothing if its reply is impossible in `state`. For an operation of unknown
// outcome every reply is possible; the caller must consider that it may never happen.
std::optional<ValueId> step(ValueId state, const Operation& op, Values& values);

// The states in which an operation is possible: every state, only Shape::pre_value, or all but pre_value. kAsk: only
// step() can tell, and also what the state is afterwards.
enum class StateBefore : uint8_t { kAny, kIs, kIsNot, kAsk };
// The state afterwards: unchanged, or Shape::to.
enum class StateAfter : uint8_t { kSame, kTo };

struct Shape {
  StateBefore pre = StateBefore::kAsk;
  StateAfter post = StateAfter::kTo;
  ValueId pre_value = kAbsent;
  ValueId to = kAbsent;
  bool total = false;       // possible in every state, with kAsk too
  bool impossible = false;  // possible in no state: the reply contradicts the operation

  // The operation never changes the state, so it can be placed as soon as it is possible.
  bool observes() const {
    return pre != StateBefore::kAsk && (post == StateAfter::kSame || (pre == StateBefore::kIs && pre_value == to));
  }
  // The operation is possible in every state, and the new state does not depend on the old one.
  bool overwrites() const { return pre == StateBefore::kAny && post == StateAfter::kTo; }
};

// The shape of an operation of unknown outcome is that of the case in which it takes effect and changes the state.
Shape shape_of(const Operation& op, Values& values);

}  // namespace mneme::check
