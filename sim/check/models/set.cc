// A set that only grows. Linearizability needs no search here.
//
// An element enters the set after the first call that adds it, and before the first return that shows it: of an
// addition, or of a read that has it. A read takes effect after its own call and after the entry of all its elements.
// So a history is linearizable iff
//   1. each element of a read can have entered before the read returned,
//   2. no read lacks an element that had entered before the read can have taken effect, and
//   3. of any two reads, one has all elements of the other.
// By 3, the reads and entries have one order, and by 1 and 2 no pair in that order contradicts real time.
//
// "eventual" requires 1, and that the last read lacks no element that was shown before its call.
#include <fmt/format.h>

#include <algorithm>

#include "sim/check/models/part.h"

namespace mneme::check {
namespace {

class SetChecker {
 public:
  explicit SetChecker(const HistoryPart& part) : part_(part), history_(part.history) {}

  ModelVerdict run(bool linearizable) {
    for (const OpId id : part_.ids) {
      if (history_[id].op == "add") note_addition(id);
    }
    for (const OpId id : part_.succeeded("read")) {
      if (auto found = note_read(id)) return *found;
    }
    if (reads_.empty()) return {};
    for (uint32_t i = 0; i < elements_.size(); ++i) by_proof_.push_back(i);
    std::ranges::sort(by_proof_, {}, [&](uint32_t i) { return std::pair(shown_at(i), i); });
    for (const Read& read : std::span(reads_).last(linearizable ? reads_.size() : 1)) {
      if (auto found = find_missing(read, linearizable)) return *found;
    }
    if (auto found = linearizable ? find_fork() : std::nullopt) return *found;
    return {.judged = reads_.size()};
  }

 private:
  struct Element {
    OpId added;                      // the first addition that did not fail, if there is one
    std::optional<OpId> proof = {};  // the first operation to return that shows the element
  };
  struct Read {
    OpId id;
    std::vector<uint32_t> elements = {};  // sorted indexes into elements_

    bool has(uint32_t element) const { return std::ranges::binary_search(elements, element); }
  };

  const ModelOperation& addition(uint32_t element) const { return history_[elements_[element].added]; }
  std::string name(uint32_t element) const { return addition(element).value.brief(); }
  Position shown_at(uint32_t element) const {
    return elements_[element].proof ? history_[*elements_[element].proof].ret : kForever;
  }
  void note_proof(uint32_t element, OpId id) {
    if (history_[id].ok() && history_[id].ret < shown_at(element)) elements_[element].proof = id;
  }

  void note_addition(OpId id) {
    const uint32_t element = names_.intern(history_[id].value.json()) - 1;
    if (element == elements_.size()) elements_.push_back({id});
    if (addition(element).failed()) elements_[element].added = id;
    note_proof(element, id);
  }

  // Checks rule 1.
  std::optional<ModelVerdict> note_read(OpId id) {
    const ModelOperation& op = history_[id];
    Read read{id};
    for (const Data& value : op.result.elements()) {
      const ValueId known = names_.find(value.json());
      const auto added = known == kAbsent ? std::nullopt : std::optional(elements_[known - 1].added);
      if (auto found = find_unexpected(history_, id, value, added)) return found;
      read.elements.push_back(known - 1);
      note_proof(known - 1, id);
    }
    std::ranges::sort(read.elements);
    if (const auto twice = std::ranges::adjacent_find(read.elements); twice != read.elements.end()) {
      return violation_of("duplicate element", fmt::format("c{} read a set that has {} twice", op.client, name(*twice)),
                          {{id, fmt::format("has {} twice", name(*twice))}, {elements_[*twice].added}});
    }
    reads_.push_back(std::move(read));
    return std::nullopt;
  }

  // Checks rule 2. If not `atomic`, only the read's call counts.
  std::optional<ModelVerdict> find_missing(const Read& read, bool atomic) const {
    const ModelOperation& op = history_[read.id];
    const auto missing = std::ranges::find_if(by_proof_, [&](uint32_t element) { return !read.has(element); });
    if (missing == by_proof_.end() || !elements_[*missing].proof) return std::nullopt;
    const std::string lacks = fmt::format("c{} read a set without {}", op.client, name(*missing));
    std::vector<Witness> witnesses = {
        {read.id, "lacks " + name(*missing)},
        {*elements_[*missing].proof, fmt::format("shows that {} is in the set", name(*missing))}};
    if (shown_at(*missing) < op.call) {
      return violation_of(reads_.back().has(*missing) ? "stale read" : "lost element",
                          lacks + ", which was in the set before", std::move(witnesses));
    }
    const auto later = std::ranges::find_if(
        read.elements, [&](uint32_t element) { return addition(element).call > shown_at(*missing); });
    if (!atomic || later == read.elements.end()) return std::nullopt;
    witnesses.push_back({elements_[*later].added, "begins later"});
    return violation_of("torn read", fmt::format("{}, but with {}, which was added later", lacks, name(*later)),
                        std::move(witnesses));
  }

  // Checks rule 3.
  std::optional<ModelVerdict> find_fork() {
    std::ranges::sort(reads_, {}, [](const Read& read) { return std::pair(read.elements.size(), read.id); });
    const auto pair = std::ranges::adjacent_find(
        reads_, [](const Read& a, const Read& b) { return !std::ranges::includes(b.elements, a.elements); });
    if (pair == reads_.end()) return std::nullopt;
    const auto only_in = [&](const Read& a, const Read& b) {
      return name(*std::ranges::find_if(a.elements, [&](uint32_t element) { return !b.has(element); }));
    };
    const std::string first = only_in(pair[0], pair[1]);
    const std::string second = only_in(pair[1], pair[0]);
    return violation_of("forked reads", fmt::format("two reads disagree on whether {} or {} came first", first, second),
                        {{pair[0].id, fmt::format("has {}, lacks {}", first, second)},
                         {pair[1].id, fmt::format("has {}, lacks {}", second, first)}});
  }

  const HistoryPart& part_;
  const ModelHistory& history_;
  Interner names_;  // the id of an element is its index + 1
  std::vector<Element> elements_;
  std::vector<uint32_t> by_proof_;  // All elements, sorted by shown_at().
  std::vector<Read> reads_;         // Sorted by call, until find_fork() sorts them by size.
};

}  // namespace

Result<ModelVerdict> check_set(const HistoryPart& part, const BuiltInModel& model) {
  return SetChecker(part).run(model.consistency == "linearizable");
}

}  // namespace mneme::check
