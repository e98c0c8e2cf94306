// The commands that combine sets or sorted sets: union, intersection and difference.
#include <cmath>
#include <tuple>
#include <vector>

#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/sets/member_table.h"
#include "core/kv/commands/sort_in_steps.h"
#include "core/kv/costs/work.h"

namespace mneme::kv {

using namespace protocol;

namespace {

enum class SetOperation : uint8_t { kUnion, kIntersection, kDifference };
enum class SetResult : uint8_t { kReturned, kStored, kCounted };
enum class Aggregate : uint8_t { kSum, kMin, kMax };

struct SetOperand {
  CollectionView view;
  size_t size = view.size();
  double weight = 1;

  // The weighted score of a field; members of a set have the score 1.
  double score(std::string_view value) const {
    // Volatile, because a product that is fused with a later addition is rounded differently on some processors.
    const volatile double product = weight * (view.type() == Type::kSet ? 1 : decode_score(value));
    return product;
  }
  void visit(const CollectionView::Visitor& visitor) const {
    view.visit_ranks(0, size, Direction::kForward, Viewed::kUntilWritten, visitor);
  }
};

constexpr uint64_t kBytesOfOperand = 192;  // The memory that the meter is charged for each key.

// Infinity times 0, and the sum of both infinities, count as 0.
double zero_if_nan(double score) { return std::isnan(score) ? 0 : score; }

// One command of this file. The names in its result are valid until one of the operands is written.
class Combination {
 public:
  Combination(Meter& meter, Type type, SetOperation operation, SetResult result)
      : meter_(meter), type_(type), operation_(operation), result_(result) {}

  // Parses the arguments and finds the operands. Returns false and appends an error reply if that fails.
  bool prepare(Args args, Reading& reading, std::string& out) {
    const std::optional<Args> keys = parse_keys(args, out);
    if (!keys) return false;
    if (reading.store.rules->full_charges) meter_.reserve(keys->size() * kBytesOfOperand);
    meter_.check();
    operands_.resize(keys->size());
    std::optional<std::string_view> wrong = parse_options({keys->end(), args.end()});
    // Commands of sorted sets report a wrong type before a wrong option.
    if ((!wrong || type_ == Type::kSortedSet) && !find_operands(*keys, reading)) wrong = kWrongType;
    if (!wrong && work_of_repetitions(*keys) > reading.store.tuning->command_work)
      wrong = "ERR large keys are repeated too often, name each of them once";
    if (wrong) put_error(out, *wrong);
    return !wrong;
  }

  std::vector<ScoredMember> compute() {
    meter_.expect(least_work());
    if (operation_ == SetOperation::kDifference) return subtract();
    // Redis adds scores in this order, which decides how they are rounded.
    std::ranges::stable_sort(operands_, {}, &SetOperand::size);
    return operation_ == SetOperation::kUnion ? unite() : intersect();
  }

  void reply(const Reading& reading, std::string& out) {
    std::vector<ScoredMember> members = compute();
    if (result_ == SetResult::kCounted) return put_integer(out, std::ssize(members));
    if (type_ == Type::kSortedSet)
      sort_in_steps(members, meter_, [](const ScoredMember& a, const ScoredMember& b) {
        return std::tie(a.score, a.name) < std::tie(b.score, b.name);
      });
    const ReplyBound bound(reading, out);
    (type_ == Type::kSet ? put_set : with_scores_ ? put_pairs : put_array)(out, members.size());
    for (const ScoredMember& member : members) {
      meter_.spend_unpriced(with_scores_ ? kWorkOfMember : kWorkOfVisit);
      meter_.check();
      put_bulk(out, member.name);
      if (with_scores_) put_double(out, ScoreText(member.score, !reading.store.rules->valkey_replies));
      if (too_long(out, bound)) return;
    }
  }

 private:
  std::optional<Args> parse_keys(Args args, std::string& out) const {
    const Args rest = args.subspan(result_ == SetResult::kStored ? 2 : 1);
    if (type_ == Type::kSet && result_ != SetResult::kCounted) return rest;
    const std::optional<size_t> count = parse_size_from(1, rest[0]);
    if (count && *count < rest.size()) return rest.subspan(1, *count);
    if (type_ == Type::kSet)
      put_error(out, count ? "ERR Number of keys can't be greater than number of args" : kNoKeysCounted);
    else if (count)
      put_error(out, kSyntaxError);
    else if (!parse_integer(rest[0]))
      put_error(out, kNotAnInteger);
    else
      put_error(out, fmt::format("ERR at least 1 input key is needed for '{}' command",
                                 store_commands().find(args[0])->name));
    return std::nullopt;
  }

  // Returns an error message if the options are invalid.
  std::optional<std::string_view> parse_options(Args options) {
    const bool weighs = operation_ != SetOperation::kDifference && result_ != SetResult::kCounted;
    for (size_t at = 0; at < options.size(); ++at) {
      const auto is = [&](std::string_view name, size_t values) { return has_option(options, at, name, values); };
      if (weighs && is("weights", operands_.size())) {
        for (SetOperand& operand : operands_) {
          const std::optional<double> weight = parse_score(options[++at]);
          if (!weight) return "ERR weight value is not a float";
          operand.weight = *weight;
        }
      } else if (weighs && is("aggregate", 1)) {
        ++at;
        aggregate_ = is("min", 0) ? Aggregate::kMin : is("max", 0) ? Aggregate::kMax : Aggregate::kSum;
        if (aggregate_ == Aggregate::kSum && !is("sum", 0)) return kSyntaxError;
      } else if (result_ == SetResult::kReturned && is("withscores", 0)) {
        with_scores_ = true;
      } else if (result_ == SetResult::kCounted && is("limit", 1)) {
        const std::optional<size_t> limit = parse_size_from(0, options[++at]);
        if (!limit) return "ERR LIMIT can't be negative";
        limit_ = *limit;
      } else {
        return kSyntaxError;
      }
    }
    return std::nullopt;
  }

  // Returns false if a key has another type. The commands of sorted sets accept sets, too.
  bool find_operands(Args keys, Reading& reading) {
    for (size_t i = 0; i < keys.size(); ++i) {
      std::optional<CollectionView> view = reading.collection(keys[i], type_);
      if (!view) view = reading.collection(keys[i], Type::kSet);
      if (!view) return false;
      operands_[i] = {.view = *view, .weight = operands_[i].weight};
    }
    return true;
  }

  // Memory bounds the work for different keys, but a short command can name one large key thousands of times.
  uint64_t work_of_repetitions(Args keys) const {
    MemberTable seen;
    uint64_t work = 0;
    for (size_t i = 0; i < keys.size(); ++i)
      if (seen.find(keys[i]) == nullptr)
        seen.add({keys[i]});
      else
        work += operands_[i].size * kWorkOfVisit + work_of_reading(operands_[i].view.bytes);
    return work;
  }

  uint64_t least_work() const {
    constexpr uint64_t kWorkOfOperand = kWorkOfVisit + kWorkOfMember;  // For each member of an operand that is used.
    const auto [smallest, largest] = std::ranges::minmax(operands_, {}, &SetOperand::size);
    if (operation_ == SetOperation::kDifference) return operands_[0].size * kWorkOfOperand;
    if (operation_ == SetOperation::kIntersection) return limit_ == 0 ? smallest.size * kWorkOfOperand : 0;
    uint64_t work = result_ == SetResult::kStored ? largest.size * work_of_keeping(0) : 0;
    for (const SetOperand& operand : operands_) work += operand.size * kWorkOfOperand;
    return work;
  }

  // `score` may be NaN, which the minimum and the maximum ignore.
  double aggregated(double total, double score) const {
    if (aggregate_ == Aggregate::kSum) return zero_if_nan(total + score);
    return (aggregate_ == Aggregate::kMin ? score < total : score > total) ? score : total;
  }

  // Charges one lookup in a MemberTable, or one member of a result. `members` is how many are now held in memory.
  void count_member(size_t members) const {
    meter_.spend_unpriced(kWorkOfMember);
    meter_.borrow(members * kBytesOfMember);
  }

  std::vector<ScoredMember> unite() const {
    MemberTable members(operands_.back().size);
    for (const SetOperand& operand : operands_) {
      operand.visit([&](FieldView field) {
        count_member(members.size());
        const double score = zero_if_nan(operand.score(field.value));
        if (ScoredMember* known = members.find(field.name))
          known->score = aggregated(known->score, score);
        else
          members.add({field.name, score}, &operand != &operands_.back());
        return true;
      });
    }
    return std::move(members).members();
  }

  std::vector<ScoredMember> intersect() const {
    std::vector<ScoredMember> members;
    operands_[0].visit([&](FieldView field) {
      double score = zero_if_nan(operands_[0].score(field.value));
      for (const SetOperand& other : std::span(operands_).subspan(1)) {
        count_member(members.size());
        const std::optional<std::string_view> value = other.view.find(field.name);
        if (!value) return true;
        score = aggregated(score, other.score(*value));
      }
      members.push_back({field.name, score});
      return members.size() != limit_;
    });
    return members;
  }

  // Operands that are smaller than the first are read, and the others are searched. So each costs only as many steps as
  // the smaller of the two has members.
  std::vector<ScoredMember> subtract() const {
    MemberTable excluded;
    std::vector<const CollectionView*> searched;
    const auto exclude = [&](FieldView field) {
      count_member(excluded.size());
      if (excluded.find(field.name) == nullptr) excluded.add({field.name});
      return true;
    };
    for (const SetOperand& other : std::span(operands_).subspan(1)) {
      if (other.size < operands_[0].size)
        other.visit(exclude);
      else
        searched.push_back(&other.view);
    }
    std::vector<ScoredMember> members;
    operands_[0].visit([&](FieldView field) {
      const auto has_it = [&](const CollectionView* view) {
        count_member(0);
        return view->find(field.name).has_value();
      };
      count_member(excluded.size() + members.size());
      if (excluded.find(field.name) == nullptr && std::ranges::none_of(searched, has_it))
        members.push_back({field.name, operands_[0].score(field.value)});
      return true;
    });
    return members;
  }

  Meter& meter_;
  Type type_;
  SetOperation operation_;
  SetResult result_;
  std::vector<SetOperand> operands_;
  Aggregate aggregate_ = Aggregate::kSum;
  bool with_scores_ = false;
  size_t limit_ = 0;  // LIMIT: counting stops at this many members. 0 means no limit.
};

template <Type type, SetOperation operation, SetResult result = SetResult::kReturned>
void get_combination(Args args, Reading& reading, std::string& out) {
  Combination combination(reading.store.meter, type, operation, result);
  if (combination.prepare(args, reading, out)) combination.reply(reading, out);
}

template <Type type, SetOperation operation>
void store_combination(Args args, Store& store, std::string& out) {
  constexpr std::string_view kEvents[][2] = {
      {"sunionstore", "zunionstore"}, {"sinterstore", "zinterstore"}, {"sdiffstore", "zdiffstore"}};
  const std::string_view event = kEvents[static_cast<size_t>(operation)][type == Type::kSet ? 0 : 1];
  Combination combination(store.meter, type, operation, SetResult::kStored);
  Reading reading{store, store.log_time_ms()};
  if (combination.prepare(args, reading, out)) store_members(store, args[1], type, combination.compute(), event, out);
}

}  // namespace

std::span<const CommandSpec> set_algebra_commands() {
  using enum SetOperation;
  using enum Type;
  constexpr CommandFlags kLists = kRead | kLongReply;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"sdiff", -2, kLists, 1, -1, 1, "set", "1.0.0", "Returns the members that only the first set has", get_combination<kSet, kDifference>},
    {"sdiffstore", -3, kGrow, 1, -1, 1, "set", "1.0.0", "Stores the members that only the first set has", store_combination<kSet, kDifference>, {.needs = acl::kStoresInFirstKey}},
    {"sinter", -2, kLists, 1, -1, 1, "set", "1.0.0", "Returns the members that all sets have", get_combination<kSet, kIntersection>},
    {"sintercard", -3, kRead | kNumKeys, 1, 1, 1, "set", "7.0.0", "Counts the members that all sets have", get_combination<kSet, kIntersection, SetResult::kCounted>},
    {"sinterstore", -3, kGrow, 1, -1, 1, "set", "1.0.0", "Stores the members that all sets have", store_combination<kSet, kIntersection>, {.needs = acl::kStoresInFirstKey}},
    {"sunion", -2, kLists, 1, -1, 1, "set", "1.0.0", "Returns the members that any set has", get_combination<kSet, kUnion>},
    {"sunionstore", -3, kGrow, 1, -1, 1, "set", "1.0.0", "Stores the members that any set has", store_combination<kSet, kUnion>, {.needs = acl::kStoresInFirstKey}},
    {"zdiff", -3, kLists | kNumKeys, 1, 1, 1, "sorted-set", "6.2.0", "Returns the members that only the first sorted set has", get_combination<kSortedSet, kDifference>},
    {"zdiffstore", -4, kGrow | kNumKeys, 1, 2, 1, "sorted-set", "6.2.0", "Stores the members that only the first sorted set has", store_combination<kSortedSet, kDifference>, {.needs = acl::kStoresInFirstKey}},
    {"zinter", -3, kLists | kNumKeys, 1, 1, 1, "sorted-set", "6.2.0", "Returns the members that all sorted sets have", get_combination<kSortedSet, kIntersection>},
    {"zintercard", -3, kRead | kNumKeys, 1, 1, 1, "sorted-set", "7.0.0", "Counts the members that all sorted sets have", get_combination<kSortedSet, kIntersection, SetResult::kCounted>},
    {"zinterstore", -4, kGrow | kNumKeys, 1, 2, 1, "sorted-set", "2.0.0", "Stores the members that all sorted sets have", store_combination<kSortedSet, kIntersection>, {.needs = acl::kStoresInFirstKey}},
    {"zunion", -3, kLists | kNumKeys, 1, 1, 1, "sorted-set", "6.2.0", "Returns the members that any sorted set has", get_combination<kSortedSet, kUnion>},
    {"zunionstore", -4, kGrow | kNumKeys, 1, 2, 1, "sorted-set", "2.0.0", "Stores the members that any sorted set has", store_combination<kSortedSet, kUnion>, {.needs = acl::kStoresInFirstKey}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
