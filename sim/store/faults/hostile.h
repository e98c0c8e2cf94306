// An attacker in the cluster's network: a machine without the cluster secret that tries to harm the nodes.
//
// The attacker reads all that nodes write to each other, and opens connections that claim to come from another node
// (Intrusion). The attacker also knows everything that is no secret: nodes, incarnations, groups and replicas. The
// attacks must have no effect, so no property of a run has an exception for them.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "sim/store/cluster/nodes.h"
#include "sim/store/plan/plan.h"

namespace mneme::sim {

enum class Intrusion : uint8_t {
  kForge,   // poses as another node and sends frames: heartbeats of a huge term, a write, a request to join
  kReplay,  // repeats what a node has said on an earlier connection
  kMangle,  // the same with one bit changed
  kEcho,    // begins like kReplay, and then sends back what the node answers
  kCrowd,   // makes many connections that begin like a node's and go no further
};
inline constexpr uint64_t kIntrusions = 5;
std::string_view text_of(Intrusion how);  // "forges frames to"

struct PlannedIntrusion {
  Intrusion how;
  uint32_t target;        // the machine that is attacked
  uint32_t impersonated;  // the machine whose node the stranger poses as
  WorldTime duration;
  uint64_t choice;  // selects what is said or changed
};

class KvHostile {
 public:
  // All references outlive this object.
  KvHostile(World& world, const KvNodes& nodes, const KvShape& shape);

  // Runs as the attacker's process, and reads the network's traffic from then on. Returns when it is cancelled,
  // or with kCorrupt if a node's refusal is malformed.
  Result<void> run(Env& env);
  // Starts an intrusion. Does not suspend; may be called from outside the process.
  void begin(const PlannedIntrusion& intrusion);
  // Cancels all intrusions; none begins after this call.
  void end();
  // A machine whose node has sent the attacker more than a greeting and a refusal; 0: none. Most intrusions would do no
  // harm even if they succeeded, so other oracles would seldom notice.
  uint32_t deceived() const { return deceived_; }

 private:
  // The beginning of the traffic on a connection between two nodes.
  struct Overheard {
    uint32_t connecting = 0;  // machine that connected
    uint32_t accepting = 0;   // machine that accepted
    struct Write {
      bool by_connecting = false;
      std::string bytes;
    };
    std::vector<Write> writes;
    size_t bytes = 0;  // written so far, those beyond the limit included
  };

  void hear(uint64_t connection, uint32_t from, uint32_t to, ByteView data);
  void judge_answer(uint64_t connection, uint32_t from, ByteView data);
  Result<void> intrude(Env& env, const PlannedIntrusion& plan);
  Result<void> forge(Env& env, const PlannedIntrusion& plan);
  Result<void> replay(Env& env, const PlannedIntrusion& plan, bool mangled);
  Result<void> echo(Env& env, const PlannedIntrusion& plan);
  Result<void> crowd(Env& env, const PlannedIntrusion& plan);
  // A recorded connection to the node that is attacked; null: there is none.
  const Overheard* pick(const PlannedIntrusion& plan) const;
  std::string forged_frames(const PlannedIntrusion& plan) const;

  World& world_;
  const KvNodes& nodes_;
  const KvShape& shape_;
  std::map<uint64_t, Overheard> overheard_;  // by connection id
  std::map<uint64_t, std::string> answers_;  // the first bytes that nodes have sent the attacker, by connection id
  uint32_t deceived_ = 0;
  std::deque<PlannedIntrusion> to_do_;
  fiber::Condition wanted_;
  fiber::Scope* busy_ = nullptr;  // scope of the intrusions that are running; null: the process does not run
  bool ended_ = false;
};

}  // namespace mneme::sim
