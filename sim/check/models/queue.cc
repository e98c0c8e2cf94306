// A queue of unique elements. Each consistency adds a rule to the one before:
//
//   at-least-once  Only enqueued elements come out, and none is lost. An element is lost if it never comes out,
//                  although the queue was found empty after it was acknowledged. A dequeue of unknown outcome excuses
//                  one such element, and a drain of unknown outcome all.
//   exactly-once   No element comes out twice.
//   linearizable   First in, first out, and "empty" only if the queue is empty.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/base/hash.h"
#include "sim/check/models/part.h"

namespace mneme::check {
namespace {

// The operations that put an element into the queue and took it out.
struct Passage {
  OpId in;
  std::optional<OpId> out = {};
};

// What the history says about all elements.
struct Passages {
  const ModelHistory& history;
  std::map<Data, Passage> of = {};
  Position first_unknown_take = kForever;  // The earliest call of a dequeue or drain of unknown outcome.

  // The element leaves the queue between these positions. kForever means never, or not for certain.
  Position leaves_after(const Passage& one) const { return one.out ? history[*one.out].call : first_unknown_take; }
  Position leaves_before(const Passage& one) const { return one.out ? history[*one.out].ret : kForever; }
};

// Concurrent enqueues have many orders, and a plain search finds a wrong one only when the elements come out. So this
// model refuses at once to put an element behind one that leaves later, and does not tell apart the elements that
// nobody has received.
struct FifoModel {
  using State = std::vector<OpId>;  // for each element, the dequeue that returns it, or kNobody
  static constexpr OpId kNobody = UINT32_MAX;
  static constexpr bool kIgnoresClients = true;
  const Passages& passages;

  static State initial() { return {}; }
  bool step(State& queue, const ModelOperation& op) const {
    if (op.op == "enqueue") {
      const Passage& own = passages.of.at(op.value);
      if (!op.ok() && !own.out) return false;  // nothing needs this element
      queue.push_back(own.out.value_or(kNobody));
      return std::ranges::all_of(queue, [&](OpId out) {
        return (out == kNobody ? passages.first_unknown_take : passages.history[out].call) <=
               passages.leaves_before(own);
      });
    }
    if (queue.empty()) return op.may_return({});
    const OpId out = queue.front();
    queue.erase(queue.begin());
    return out == kNobody ? !op.ok() : op.result == passages.history[out].result;
  }
  static uint64_t hash(const State& queue) {
    uint64_t all = 0;
    for (const OpId out : queue) all = fold(all, out);
    return all;
  }
  static std::string describe(const State& queue) { return fmt::format("a queue of {}", queue.size()); }
};

class QueueChecker {
 public:
  QueueChecker(const HistoryPart& part, std::string_view consistency)
      : part_(part),
        history_(part.history),
        once_(consistency != "at-least-once"),
        fifo_(consistency == "linearizable") {}

  Result<ModelVerdict> run() {
    for (const OpId id : part_.ids) {
      const ModelOperation& op = history_[id];
      if (op.op == "enqueue") TRY(note_enqueue(id));
      if (op.op == "drain" && fifo_)
        return misfit(op, "a drain is not atomic; to check the order, record its dequeues");
    }
    for (const OpId id : part_.ids) {
      if (history_[id].op == "enqueue" || history_[id].failed()) continue;
      if (auto found = note_take(id)) return *found;
    }
    ModelVerdict verdict = count_losses();
    if (verdict.validity == Validity::kValid && fifo_) {
      if (auto found = find_overtaking()) return *found;
      ModelVerdict searched = linearize(part_, FifoModel{passages_});
      verdict.steps = searched.steps;
      if (searched.validity != Validity::kValid) return searched;
    }
    verdict.judged = takes_;
    return verdict;
  }

 private:
  Result<void> note_enqueue(OpId id) {
    const auto [entry, is_new] = passages_.of.try_emplace(history_[id].value, Passage{id});
    if (is_new || history_[id].failed()) return {};
    if (!history_[entry->second.in].failed()) {
      return misfit(history_[id], "this element was enqueued before; give each enqueue an element of its own");
    }
    entry->second.in = id;
    return {};
  }

  std::optional<ModelVerdict> note_take(OpId id) {
    const ModelOperation& op = history_[id];
    const bool drains = op.op == "drain";
    if (!op.ok()) {
      passages_.first_unknown_take = std::min(passages_.first_unknown_take, op.call);
      excused_ += drains ? passages_.of.size() : 1;
      return std::nullopt;
    }
    ++takes_;
    const bool empties = drains || op.result.is_null();
    if (empties) last_empty_ = id;
    for (const Data& element : empties ? op.result.elements() : std::vector<Data>(1, op.result)) {
      const auto entry = passages_.of.find(element);
      const auto added = entry == passages_.of.end() ? std::nullopt : std::optional(entry->second.in);
      if (auto found = find_unexpected(history_, id, element, added)) return found;
      const std::optional<OpId> earlier = entry->second.out;
      entry->second.out = id;
      if (earlier && once_) {
        return violation_of("duplicate element",
                            fmt::format("{} was enqueued once and came out twice", element.brief()),
                            {{id, fmt::format("has {} again", element.brief())}, {*earlier}, {*added}});
      }
    }
    return std::nullopt;
  }

  ModelVerdict count_losses() const {
    constexpr size_t kShownLosses = 5;
    std::vector<Witness> lost;
    size_t left = 0;
    for (const OpId id : part_.succeeded("enqueue")) {
      if (passages_.of.at(history_[id].value).out) continue;
      ++left;
      if (last_empty_ && history_[id].ret < history_[*last_empty_].call) lost.push_back({id, "never came out"});
    }
    if (left == 0) return {};
    if (lost.size() <= excused_) {
      return {.summary = fmt::format("{} of the acknowledged elements never came out, but {}", left,
                                     left == lost.size() ? "operations of unknown outcome may have taken them"
                                                         : "nobody emptied the queue at the end")};
    }
    std::string summary = history_[lost.front().id].value.brief();
    if (lost.size() > 1) summary += fmt::format(" and {} more", lost.size() - 1);
    summary += " never came out, although the queue was emptied afterwards";
    if (excused_ > 0) summary += fmt::format("; dequeues of unknown outcome explain only {}", excused_);
    lost.resize(std::min(lost.size(), kShownLosses));
    lost.push_back({*last_empty_, "leaves the queue empty"});
    return violation_of("lost element", std::move(summary), std::move(lost));
  }

  // Finds two elements that went in one after the other, and came out in the other order.
  std::optional<ModelVerdict> find_overtaking() const {
    std::vector<OpId> by_return = part_.succeeded("enqueue");
    std::ranges::sort(by_return, {}, [&](OpId id) { return history_[id].ret; });
    auto next = by_return.begin();
    const Passage* slowest = nullptr;  // The last to leave among the elements that are acknowledged so far.
    for (const OpId id : part_.ids) {
      const ModelOperation& op = history_[id];
      if (op.op != "enqueue" || op.failed()) continue;
      for (; next != by_return.end() && history_[*next].ret < op.call; ++next) {
        const Passage& one = passages_.of.at(history_[*next].value);
        if (slowest == nullptr || passages_.leaves_after(one) > passages_.leaves_after(*slowest)) slowest = &one;
      }
      const Passage& own = passages_.of.at(op.value);
      if (slowest == nullptr || passages_.leaves_after(*slowest) <= passages_.leaves_before(own)) continue;
      const std::string first = history_[slowest->in].value.brief();
      return violation_of(
          "wrong order", fmt::format("{} overtook {} in the queue", op.value.brief(), first),
          {{*own.out, first + " is still in the queue"}, {slowest->in}, {id}, {slowest->out.value_or(id)}});
    }
    return std::nullopt;
  }

  const HistoryPart& part_;
  const ModelHistory& history_;
  const bool once_;
  const bool fifo_;
  Passages passages_{history_};
  std::optional<OpId> last_empty_;  // the last operation to be called that found or left the queue empty
  size_t excused_ = 0;              // elements that operations of unknown outcome can have taken
  size_t takes_ = 0;                // dequeues and drains that succeeded
};

}  // namespace

Result<ModelVerdict> check_queue(const HistoryPart& part, const BuiltInModel& model) {
  return QueueChecker(part, model.consistency).run();
}

}  // namespace mneme::check
