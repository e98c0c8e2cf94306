// Compares the checker of list-append transactions with brute force, which executes them and knows no graph.
#include <array>

#include "tests/unit/models/brute_force.h"

using namespace mneme;
using namespace mneme::check;

namespace {

constexpr size_t kKeys = 3;
using Lists = std::array<std::vector<Data>, kKeys>;

struct Access {
  bool appends;
  size_t key;
  Data data;
};

std::vector<Access> steps_of(const Data& transaction) {
  std::vector<Access> steps;
  for (const Data& one : transaction.elements()) {
    const std::vector<Data> words = one.elements();
    steps.push_back({words[0] == Data("append"), static_cast<size_t>(*words[1].number()), words[2]});
  }
  return steps;
}

ModelOperation draw_transaction(Dice& dice, int unique) {
  std::vector<Data> steps(1 + dice.below(3));
  for (int element = 10 * unique; Data& one : steps) {
    const uint64_t key = dice.below(kKeys);
    one = dice.one_in(2) ? Data::list({"r", key, {}}) : Data::list({"append", key, element++});
  }
  return {0, "txn", Data::list(steps)};
}

Data run_transaction(Lists& lists, const ModelOperation& op) {
  std::vector<Data> done;
  for (const Access& one : steps_of(op.value)) {
    if (one.appends) lists[one.key].push_back(one.data);
    done.push_back(Data::list({one.appends ? "append" : "r", one.key, one.appends ? one.data : lists[one.key]}));
  }
  return Data::list(done);
}

// Sometimes the database has no isolation: it moves the last element of a list forward, or drops it. With
// `final_read`, a last transaction reads all that was ever stored.
ModelHistory transactions(Dice& dice, bool final_read) {
  const auto sloppy = [&](Lists& lists, const ModelOperation& op) {
    std::vector<Data>& list = lists[dice.below(kKeys)];
    if (list.size() > 1 && dice.one_in(8)) std::swap(list.back(), list[list.size() - 2]);
    if (!list.empty() && dice.one_in(16)) list.pop_back();
    return run_transaction(lists, op);
  };
  ModelHistory history = small_history<Lists>(dice, {draw_transaction, sloppy});
  if (!final_read) return history;
  Lists all;
  for (const ModelOperation& op : history.operations) {
    for (const Access& one : steps_of(op.result)) {
      if (one.data.elements().size() > all[one.key].size()) all[one.key] = one.data.elements();
    }
  }
  for (const ModelOperation& op : history.operations) {
    for (const Access& one : steps_of(op.value)) {
      if (one.appends && !op.failed() && std::ranges::count(all[one.key], one.data) == 0)
        all[one.key].push_back(one.data);
    }
  }
  std::vector<Data> reads(kKeys);
  for (size_t key = 0; key < kKeys; ++key) reads[key] = Data::list({"r", key, all[key]});
  history.complete(history.invoke({0, "txn", Data::list(reads)}), Data::list(reads));
  return history;
}

// Whether a transaction can commit after the states of the database so far.
using CommitRule = std::function<bool(const std::vector<Lists>&, const ModelOperation&)>;

// All reads are from one state, since which nobody has changed the keys that the transaction appends to.
bool has_snapshot(const std::vector<Lists>& states, const ModelOperation& op) {
  const std::vector<Access> steps = steps_of(op.value);
  return std::ranges::any_of(states, [&](Lists snapshot) {
    const auto conflicts = [&](const Access& one) {
      return one.appends && snapshot[one.key] != states.back()[one.key];
    };
    return std::ranges::none_of(steps, conflicts) && run_transaction(snapshot, op) == op.result;
  });
}

// Each read is from any state, unless the transaction has appended to its key, and so holds the key's lock.
bool reads_committed(const std::vector<Lists>& states, const ModelOperation& op) {
  Lists own = states.back();
  return std::ranges::all_of(steps_of(op.result), [&](const Access& one) {
    if (one.appends) own[one.key].push_back(one.data);
    const auto fits = [&](const Lists& lists) { return one.appends || lists[one.key] == one.data.elements(); };
    return own[one.key] == states.back()[one.key] ? std::ranges::any_of(states, fits) : fits(own);
  });
}

// Lists only grow, so an order is hopeless once a list contradicts a read.
bool contradicts_a_read(const Lists& lists, const std::vector<std::pair<size_t, std::vector<Data>>>& reads) {
  return std::ranges::any_of(reads, [&](const auto& read) {
    const auto [a, b] = std::ranges::mismatch(lists[read.first], read.second);
    return a != lists[read.first].end() && b != read.second.end();
  });
}

bool has_commit_order(const ModelHistory& history, const CommitRule& may_commit) {
  std::vector<std::pair<size_t, std::vector<Data>>> reads;
  for (const ModelOperation& op : history.operations) {
    for (const Access& one : steps_of(op.result)) reads.emplace_back(one.key, one.data.elements());
  }
  std::vector<Lists> states(1);
  const std::function<bool(uint32_t)> extend = [&](uint32_t placed) {
    bool complete = true;
    for (OpId id = 0; id < history.operations.size(); ++id) {
      if ((placed >> id & 1) || history[id].failed()) continue;
      complete &= !history[id].ok();
      if (history[id].ok() && !may_commit(states, history[id])) continue;
      run_transaction(states.emplace_back(Lists(states.back())), history[id]);
      if (!contradicts_a_read(states.back(), reads) && extend(placed | 1U << id)) return true;
      states.pop_back();
    }
    return complete;
  };
  return extend(0);
}

ModelHistory any_transactions(Dice& dice) { return transactions(dice, false); }

}  // namespace

TEST_CASE("the verdicts on strict serializability agree with brute force") {
  const auto anomalies = compare({"list-append"}, any_transactions, [](const ModelHistory& history) {
    return has_serial_order<Lists>(history, {draw_transaction, run_transaction});
  });
  for (const char* name : {"G1a", "G1b", "G-single", "G2-item", "G-single-realtime", "incompatible order"}) {
    if (!anomalies.contains(name)) FAIL("no history had " << name);
  }
}

TEST_CASE("the verdicts on serializability agree with brute force") {
  compare({"list-append", "serializable"}, any_transactions, [](const ModelHistory& history) {
    return has_commit_order(history,
                            [](const auto& states, const auto& op) { return has_snapshot({states.back()}, op); });
  });
}

TEST_CASE("the verdicts on read committed agree with brute force") {
  compare({"list-append", "read-committed"}, any_transactions,
          [](const ModelHistory& history) { return has_commit_order(history, reads_committed); });
}

TEST_CASE("a violation of snapshot isolation is always real, and is always found if all elements are read") {
  const BuiltInModel model{"list-append", "snapshot-isolation"};
  const auto is_valid = [](const ModelHistory& history) { return has_commit_order(history, has_snapshot); };
  compare(model, [](Dice& dice) { return transactions(dice, true); }, is_valid);
  compare(model, any_transactions, [&](const ModelHistory& history) {
    return check_built_in(history, model)->validity != Validity::kViolation || is_valid(history);
  });
}
