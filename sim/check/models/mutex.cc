// A mutex: acquisitions and releases alternate. Any client may release, because Jepsen gives a client a new number
// after each timeout.
#include "sim/check/models/part.h"

namespace mneme::check {
namespace {

struct MutexModel {
  using State = bool;  // held
  static constexpr bool kIgnoresClients = true;

  static State initial() { return false; }
  static bool step(State& held, const ModelOperation& op) {
    held = !held;
    return held == (op.op == "acquire");
  }
  static uint64_t hash(State held) { return held ? 1 : 0; }
  static std::string describe(State held) { return held ? "held" : "free"; }
};

}  // namespace

Result<ModelVerdict> check_mutex(const HistoryPart& part, const BuiltInModel&) {
  for (const OpId id : part.ids) {
    if (part.history[id].result == Data(false))
      return misfit(part.history[id], "record a refusal as failed, not as false");
  }
  return linearize(part, MutexModel{});
}

}  // namespace mneme::check
