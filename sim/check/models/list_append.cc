// Transactions that append unique elements to lists and read whole lists. The idea is Elle's (Kingsbury and Alvaro,
// VLDB 2020): a read shows the order of all appends before it, so the dependencies need no search.
//
//  1. All reads of a key must be prefixes of one list, the key's order. A transaction has committed if it succeeded, or
//     if one of its elements was read.
//  2. A read must end with its transaction's own earlier appends. The rest is a version that another transaction left.
//  3. Order and versions give the edges of dependencies.h. Committed elements that nobody has read follow the key's
//     order, and have no order among themselves.
//
// Any topological order of the graph is a serial execution with the same replies, so the verdicts on serializability
// are exact. Snapshot isolation also depends on the order of the unread elements, so a violation can hide there.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/base/printable.h"
#include "sim/check/models/dependencies.h"
#include "sim/check/models/part.h"
#include "sim/check/models/transaction.h"

namespace mneme::check {
namespace {

class ListAppendChecker {
 public:
  ListAppendChecker(const HistoryPart& part, Isolation level)
      : part_(part), level_(level), committed_(part.ids.size()), graph_(static_cast<uint32_t>(part.ids.size())) {}

  Result<ModelVerdict> run() {
    for (Txn txn = 0; txn < part_.ids.size(); ++txn) TRY(note_transaction(txn));
    for (List& list : lists_) {
      for (Read& read : list.reads) {
        if (auto found = extend_order(list, read)) return *found;
        if (auto found = find_version(list, read)) return *found;
      }
    }
    size_t reads = 0;
    for (const List& list : lists_) {
      add_read_elements(list);
      add_unread_elements(list);
      reads += list.reads.size();
    }
    if (level_ == Isolation::kStrictSerializable) add_real_time();
    const bool loses_update = level_ >= Isolation::kSnapshot && !lost_update_.empty();
    const std::vector<Dependency> cycle = graph_.forbidden_cycle(loses_update ? Isolation::kReadCommitted : level_);
    if (!cycle.empty()) return explain(anomaly_of(cycle), cycle);
    if (loses_update) return explain("lost update", lost_update_);
    return ModelVerdict{.judged = reads};
  }

 private:
  using Txn = uint32_t;        // index into part_.ids
  using ElementId = uint32_t;  // index into elements_
  static constexpr ElementId kNoElement = UINT32_MAX;

  struct Element {
    Data value;
    uint32_t list;
    Txn txn;
    ElementId previous;    // the transaction's last append to this list before this one
    bool is_final = true;  // the transaction appends no more to this list
    bool is_read = false;
  };
  struct Read {
    Txn txn;
    Data seen;
    ElementId own;       // the transaction's last append to this list before the read
    size_t length = 0;   // The number of elements in `seen`.
    size_t version = 0;  // the length without the transaction's own appends
  };
  struct List {
    std::string name;
    std::map<Data, ElementId> appended = {};
    ElementId last_appended = kNoElement;
    std::vector<Read> reads = {};
    std::vector<ElementId> order = {};
    Txn longest_reader = 0;  // A transaction that has read all of `order`.
  };

  const ModelOperation& op(Txn txn) const { return part_.history[part_.ids[txn]]; }
  Witness witness(Txn txn, std::string note) const { return {part_.ids[txn], std::move(note)}; }
  Txn writer(ElementId element) const { return elements_[element].txn; }
  std::string name(ElementId element) const { return elements_[element].value.brief(); }
  const std::string& key(ElementId element) const { return lists_[elements_[element].list].name; }

  Result<void> note_transaction(Txn txn) {
    constexpr size_t kMaxKeyBytes = 40;
    auto accesses = accesses_of(op(txn));
    if (!accesses) {
      return misfit(op(txn),
                    "the call and the reply must have the same steps, each [append KEY ELEMENT] or [r KEY LIST]");
    }
    committed_[txn] = op(txn).ok();
    for (ListAccess& access : *accesses) {
      const uint32_t index = keys_.intern(access.key.json()) - 1;
      if (index == lists_.size()) lists_.push_back({printable(access.key.text(), kMaxKeyBytes)});
      List& list = lists_[index];
      const bool has_own = list.last_appended != kNoElement && writer(list.last_appended) == txn;
      const ElementId own = has_own ? list.last_appended : kNoElement;
      if (access.appends) {
        TRY(note_append(list, {std::move(access.data), index, txn, own}));
      } else if (op(txn).ok()) {
        list.reads.push_back({txn, std::move(access.data), own});
      }
    }
    return {};
  }

  // An element may be appended again after a transaction that failed.
  Result<void> note_append(List& list, Element element) {
    list.last_appended = static_cast<ElementId>(elements_.size());
    const auto [entry, is_new] = list.appended.try_emplace(element.value, list.last_appended);
    if (!is_new && !op(element.txn).failed()) {
      if (!op(writer(entry->second)).failed()) {
        return misfit(op(element.txn),
                      fmt::format("{} was appended to key {} before; give each append an element of its own",
                                  element.value.brief(), list.name));
      }
      entry->second = list.last_appended;
    }
    if (element.previous != kNoElement) elements_[element.previous].is_final = false;
    elements_.push_back(std::move(element));
    return {};
  }

  // A violation by one read. `other` is the transaction that the read contradicts, which may be its own.
  ModelVerdict wrong_read(const char* anomaly, const List& list, const Read& read, const std::string& what,
                          Txn other) const {
    return violation_of(anomaly, fmt::format("c{} read key {} {}", op(read.txn).client, list.name, what),
                        {witness(read.txn, "impossible"), witness(other, "")});
  }

  // Step 1.
  std::optional<ModelVerdict> extend_order(List& list, Read& read) {
    for (const Data& value : read.seen.elements()) {
      const auto wrong = [&](const char* anomaly, const std::string& how, Txn other) {
        return wrong_read(anomaly, list, read, fmt::format("with {}{}", value.brief(), how), other);
      };
      if (const size_t at = read.length++; at < list.order.size()) {
        if (elements_[list.order[at]].value == value) continue;
        return wrong("incompatible order",
                     fmt::format(" at index {}, where another read has {}", at, name(list.order[at])),
                     list.longest_reader);
      }
      const auto entry = list.appended.find(value);
      if (entry == list.appended.end()) return wrong("unexpected element", ", which nobody appended", read.txn);
      Element& element = elements_[entry->second];
      if (op(element.txn).failed()) return wrong("G1a", ", whose transaction failed", element.txn);
      if (element.is_read) return wrong("duplicate element", " twice", element.txn);
      if (element.previous != kNoElement && !elements_[element.previous].is_read) {
        return wrong("torn transaction", fmt::format(", but without {} before it", name(element.previous)),
                     element.txn);
      }
      element.is_read = true;
      committed_[element.txn] = true;
      list.order.push_back(entry->second);
      list.longest_reader = read.txn;
    }
    return std::nullopt;
  }

  // Step 2.
  std::optional<ModelVerdict> find_version(const List& list, Read& read) const {
    read.version = read.length;
    for (ElementId own = read.own; own != kNoElement; own = elements_[own].previous, --read.version) {
      if (read.version > 0 && list.order[read.version - 1] == own) continue;
      return wrong_read("internal", list, read, "without its own appends at the end", read.txn);
    }
    if (read.version == 0) return std::nullopt;
    const ElementId last = list.order[read.version - 1];
    if (writer(last) == read.txn) {
      return wrong_read("internal", list, read, fmt::format("with {} before appending it", name(last)), read.txn);
    }
    if (elements_[last].is_final) return std::nullopt;
    return wrong_read("G1b", list, read, fmt::format("up to {}, whose transaction appended more", name(last)),
                      writer(last));
  }

  void add_write_write(ElementId earlier, ElementId later) {
    graph_.add({Dependency::kWriteWrite, writer(earlier), writer(later), earlier, later});
  }
  Dependency read_write(uint32_t from, ElementId missed) const {
    return {.type = Dependency::kReadWrite, .from = from, .to = writer(missed), .later = missed};
  }

  void add_read_elements(const List& list) {
    for (size_t i = 1; i < list.order.size(); ++i) add_write_write(list.order[i - 1], list.order[i]);
    for (const Read& read : list.reads) {
      if (read.version < list.order.size()) graph_.add(read_write(read.txn, list.order[read.version]));
      if (read.version == 0) continue;
      const ElementId last = list.order[read.version - 1];
      graph_.add({Dependency::kWriteRead, writer(last), read.txn, last});
    }
  }

  // Each reader of the whole order precedes each writer of an unread element.
  void add_unread_elements(const List& list) {
    std::map<Txn, ElementId> unread;
    for (const auto& [value, element] : list.appended) {
      if (!elements_[element].is_read && committed_[writer(element)]) unread.try_emplace(writer(element), element);
    }
    const uint32_t junction = graph_.add_junction();
    for (const auto& [txn, element] : unread) {
      if (!list.order.empty()) add_write_write(list.order.back(), element);
      graph_.add(read_write(junction, element));
    }
    // A transaction that is both such a reader and such a writer would reach itself through the junction. The first one
    // gets direct edges, and any further one is a lost update.
    std::optional<Txn> updater;
    for (const Read& read : list.reads) {
      if (read.version < list.order.size() || read.txn == updater) continue;
      if (!unread.contains(read.txn)) {
        graph_.add({Dependency::kReadWrite, read.txn, junction});
      } else if (!updater) {
        updater = read.txn;
        for (const auto& [txn, element] : unread) graph_.add(read_write(read.txn, element));
      } else {
        lost_update_ = {read_write(*updater, unread[read.txn]), read_write(read.txn, unread[*updater])};
      }
    }
  }

  // A chain of junctions stands for time. Each return enters the chain, and each call leaves it.
  void add_real_time() {
    std::vector<std::pair<Position, Txn>> events;
    for (Txn txn = 0; txn < committed_.size(); ++txn) {
      if (committed_[txn]) events.emplace_back(op(txn).call, txn);
      if (op(txn).ok()) events.emplace_back(op(txn).ret, txn);
    }
    std::ranges::sort(events);
    uint32_t now = graph_.add_junction();
    for (const auto& [at, txn] : events) {
      if (at == op(txn).call) {
        graph_.add({Dependency::kRealTime, now, txn});
        continue;
      }
      const uint32_t before = std::exchange(now, graph_.add_junction());
      graph_.add({Dependency::kRealTime, before, now});
      graph_.add({Dependency::kRealTime, txn, now});
    }
  }

  // Leaves out transactions that only stand between two others in the order of one key.
  std::vector<Dependency> shortened(std::vector<Dependency> cycle) const {
    const auto continues = [&](const Dependency& a, const Dependency& b) {
      return a.type == Dependency::kWriteWrite && b.type <= Dependency::kWriteRead && a.from != b.to &&
             elements_[a.later].list == elements_[b.earlier].list && a.later <= b.earlier;
    };
    const auto gap = std::ranges::adjacent_find(cycle, std::not_fn(continues));
    if (gap != cycle.end()) std::ranges::rotate(cycle, gap + 1);
    std::vector<Dependency> kept;
    for (const Dependency& edge : cycle) {
      if (kept.empty() || !continues(kept.back(), edge)) {
        kept.push_back(edge);
      } else {
        kept.back() = {edge.type, kept.back().from, edge.to, kept.back().earlier, edge.later};
      }
    }
    std::ranges::rotate(kept, std::ranges::min_element(kept, {}, &Dependency::from));
    return kept;
  }

  // `from` and `to` are the numbers of the transactions in the report.
  Witness explain(const Dependency& edge, size_t from, size_t to) const {
    const OpId id = part_.ids[edge.from];
    switch (edge.type) {
      case Dependency::kWriteWrite:
        return {id,
                fmt::format("T{} appended {} to key {} after T{} appended {}", to, name(edge.later), key(edge.later),
                            from, name(edge.earlier)),
                "ww"};
      case Dependency::kWriteRead:
        return {
            id,
            fmt::format("T{} read key {} with {}, which T{} appended", to, key(edge.earlier), name(edge.earlier), from),
            "wr"};
      case Dependency::kReadWrite:
        return {
            id,
            fmt::format("T{} read key {} without {}, which T{} appended", from, key(edge.later), name(edge.later), to),
            "rw"};
      case Dependency::kRealTime: break;
    }
    return {id, fmt::format("T{} returned before T{} was called", from, to), "rt"};
  }

  ModelVerdict explain(std::string anomaly, const std::vector<Dependency>& found) const {
    const std::vector<Dependency> cycle = shortened(found);
    ModelVerdict verdict{Validity::kViolation, std::move(anomaly),
                         fmt::format("{} transactions form a cycle in which each must precede the next", cycle.size())};
    for (size_t i = 0; i < cycle.size(); ++i)
      verdict.witnesses.push_back(explain(cycle[i], i + 1, (i + 1) % cycle.size() + 1));
    return verdict;
  }

  const HistoryPart& part_;
  const Isolation level_;
  Interner keys_;  // the id of a key is the index of its list + 1
  std::vector<List> lists_;
  std::vector<Element> elements_;  // The elements of one transaction are in the order of their appends.
  std::vector<bool> committed_;    // Indexed by Txn.
  DependencyGraph graph_;
  // Two transactions that read the same version and appended unread elements. Snapshot isolation forbids both orders.
  std::vector<Dependency> lost_update_;
};

}  // namespace

Result<ModelVerdict> check_list_append(const HistoryPart& part, const BuiltInModel& model) {
  Isolation level = Isolation::kStrictSerializable;
  if (model.consistency == "serializable") level = Isolation::kSerializable;
  if (model.consistency == "snapshot-isolation") level = Isolation::kSnapshot;
  if (model.consistency == "read-committed") level = Isolation::kReadCommitted;
  return ListAppendChecker(part, level).run();
}

}  // namespace mneme::check
