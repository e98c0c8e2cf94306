// Clients whose operations are items of the run's plan. So `shrink` leaves out the operations that a failure does not
// need, a case file lists the others, and `explain` shows them with their replies.
//
//   enum Kind { kGet, kSet };
//   struct Operation {                                    // a type of your own
//     Kind kind = kGet;
//     uint64_t value = 0;
//     void describe(sim::Words& words) {                  // "GET", "SET 7"
//       words.choice(kind, {"GET", "SET"});
//       if (kind == kSet) words.number(value);
//     }
//   };
//
//   sim::add_workload<Operation>(b, {                     // in System::build(), in the place of b.clients()
//       .clients = 3,
//       .draw = [](sim::Dice& dice) { return dice.percent(50) ? Operation{} : Operation{kSet, dice.unique()}; },
//       .closing = {Operation{kGet}},
//       .client = [this](Env& env, const sim::Operations<Operation>& operations) {
//         Connection connection(env);
//         return operations.perform([&](const Operation& op) -> Result<std::string> {
//           ...   // ask the servers, and record the operation for a checker with operations.client() and now()
//         });
//       }});
//
// Any operation may be left out, so each must make sense without the others. docs/simulator/LIBRARY.md has more.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "sim/run/system.h"
#include "sim/run/workload/words.h"

namespace mneme::sim {

// The random decisions about one operation. They depend only on the seed, the client and the operation's number.
class Dice {
 public:
  Dice(Fate fate, uint32_t client, uint32_t nth, uint64_t unique)
      : fate_(fate), client_(client), nth_(nth), unique_(unique) {}

  // From 0 to `bound` - 1. `bound` must be positive.
  uint64_t below(uint64_t bound) { return fate_.between(0, bound - 1, Choice::kOperation, client_, nth_, ++throws_); }
  bool percent(uint64_t chance) { return below(100) < chance; }
  template <class T>
  T one_of(std::initializer_list<T> values) {
    return values.begin()[below(values.size())];
  }
  // A positive number that no other operation of the run gets. As a written value, it tells which write a read saw.
  uint64_t unique() const { return unique_; }
  uint32_t client() const { return client_; }  // from 1

 private:
  Fate fate_;
  uint32_t client_;
  uint32_t nth_;
  uint64_t unique_;
  uint64_t throws_ = 0;
};

// Connects the templates below with the simulator, which knows operations only as text.
struct TextWorkload {
  using Perform = std::function<Result<std::string>(std::string_view operation)>;
  struct Client {
    uint32_t number;
    const World& world;
    std::function<void(const Perform&)> perform;
  };

  int64_t clients;
  Duration pause;
  std::function<OperationText(Dice&)> draw;
  std::function<Result<OperationText>(std::string_view)> read;
  std::vector<OperationText> closing;
  std::function<Result<void>(Env&, const Client&)> client;
};

// The operations of one client.
template <class Operation>
class Operations {
 public:
  explicit Operations(const TextWorkload::Client& client) : client_(client) {}

  uint32_t client() const { return client_.number; }     // from 1
  WorldTime now() const { return client_.world.now(); }  // one clock for all machines, for histories

  // Calls `one` for each operation: at its planned time, or when the previous one has returned. Skips operations that
  // are then overdue by more than WorkloadOf::pause. When faults end, the closing operations follow. `one` returns the
  // reply as people should read it, or an error, after which the client continues. Suspends. Never fails; it returns a
  // Result so that the client's program can return it directly.
  Result<void> perform(const std::function<Result<std::string>(const Operation&)>& one) const {
    client_.perform([&](std::string_view text) { return one(Words::read<Operation>(text).value()); });
    return {};
  }

 private:
  const TextWorkload::Client& client_;
};

// `Operation` has a default constructor and `void describe(Words&)`. Clients get only the fields that describe() names.
template <class Operation>
struct WorkloadOf {
  int64_t clients = 1;                             // machines, named c1, c2 and so on
  Duration pause = std::chrono::milliseconds(50);  // mean time from one call of a client to its next
  // Generates one operation, before the run begins, from the dice and the options alone.
  std::function<Operation(Dice&)> draw;
  // When faults have ended, each client repeats each of these until it succeeds; otherwise the run violates
  // "liveness". Reads are a good choice, because they also show lost writes.
  std::vector<Operation> closing = {};
  // The program of a client: sets up what it needs, and calls Operations::perform() once.
  std::function<Result<void>(Env&, const Operations<Operation>&)> client;
};

// Call at most once, after Builder::servers(). Builder::clients() may add machines of other names.
template <class Operation>
void add_workload(Builder& builder, const WorkloadOf<Operation>& workload) {
  std::vector<OperationText> closing;
  closing.reserve(workload.closing.size());
  for (const Operation& operation : workload.closing) closing.push_back(Words::write(operation));
  builder.text_workload({.clients = workload.clients,
                         .pause = workload.pause,
                         .draw = [draw = workload.draw](Dice& dice) { return Words::write(draw(dice)); },
                         .read = [](std::string_view text) -> Result<OperationText> {
                           const Result<Operation> operation = Words::read<Operation>(text);
                           if (!operation) return std::unexpected(operation.error());
                           return Words::write(*operation);
                         },
                         .closing = std::move(closing),
                         .client =
                             [program = workload.client](Env& env, const TextWorkload::Client& client) {
                               return program(env, Operations<Operation>(client));
                             }});
}

}  // namespace mneme::sim
