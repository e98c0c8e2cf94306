// A counter that begins at 0. A read includes all additions that returned before its call, and may include any others
// that were called before its return. So each read has a minimum and a maximum value, also with negative amounts.
#include <fmt/format.h>

#include <algorithm>

#include "sim/check/models/part.h"

namespace mneme::check {
namespace {

struct CounterModel {
  using State = uint64_t;  // wraps around
  static constexpr bool kIgnoresClients = true;

  static State initial() { return 0; }
  static bool step(State& sum, const ModelOperation& op) {
    if (op.op == "read") return op.may_return(static_cast<int64_t>(sum));
    sum += static_cast<uint64_t>(*op.value.number());
    return true;
  }
  static uint64_t hash(State sum) { return sum; }
  static std::string describe(State sum) { return std::to_string(static_cast<int64_t>(sum)); }
};

// The sums of the additions that were called, or that returned, before any position.
class RunningSums {
 public:
  struct Sums {
    Position at = 0;
    OpId last = 0;  // the addition with its event at this position
    __int128 positive = 0;
    __int128 negative = 0;
  };

  RunningSums(const HistoryPart& part, Position ModelOperation::* event) {
    for (const OpId id : part.ids) {
      const ModelOperation& op = part.history[id];
      if (op.op != "add" || op.failed()) continue;
      const int64_t amount = *op.value.number();
      sums_.push_back({op.*event, id, std::max<int64_t>(amount, 0), std::min<int64_t>(amount, 0)});
    }
    std::ranges::sort(sums_, {}, &Sums::at);
    for (size_t i = 1; i < sums_.size(); ++i) {
      sums_[i].positive += sums_[i - 1].positive;
      sums_[i].negative += sums_[i - 1].negative;
    }
  }

  Sums before(Position at) const {
    const auto next = std::ranges::lower_bound(sums_, at, {}, &Sums::at);
    return next == sums_.begin() ? Sums() : next[-1];
  }

 private:
  std::vector<Sums> sums_;
};

}  // namespace

Result<ModelVerdict> check_counter(const HistoryPart& part, const BuiltInModel& model) {
  const RunningSums called(part, &ModelOperation::call);
  const RunningSums returned(part, &ModelOperation::ret);
  const std::vector<OpId> reads = part.succeeded("read");
  for (const OpId id : reads) {
    const ModelOperation& read = part.history[id];
    const RunningSums::Sums certain = returned.before(read.call);
    const RunningSums::Sums possible = called.before(read.ret);
    const __int128 least = certain.positive + possible.negative;
    const __int128 greatest = certain.negative + possible.positive;
    const int64_t value = *read.result.number();
    if (value >= least && value <= greatest) continue;
    const std::string range = least == greatest ? fmt::format("{}", least) : fmt::format("{} to {}", least, greatest);
    std::vector<Witness> witnesses = {{id, "possible: " + range}};
    if (certain.at > 0) {
      witnesses.push_back(
          {certain.last, fmt::format("brings the acknowledged sum to {}", certain.positive + certain.negative)});
    }
    return violation_of(value < least ? "read too low" : "read too high",
                        fmt::format("c{} read {}, but the additions allow only {}", read.client, value, range),
                        std::move(witnesses));
  }
  ModelVerdict verdict = model.consistency == "linearizable" ? linearize(part, CounterModel{}) : ModelVerdict();
  verdict.judged = reads.size();
  return verdict;
}

}  // namespace mneme::check
