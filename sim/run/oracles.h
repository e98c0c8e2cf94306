// Five oracles for any System. Each needs a call or two in the programs, and no model or history.
//
//   void build(sim::Builder& b) override {
//     auto oracles = std::make_shared<sim::Oracles>(b);
//     b.servers("s", 3, [=](Env& env, uint32_t) { return Server(env, *oracles).run(); });
//   }
//
// A call concerns the machine whose program makes it. No call suspends or changes the run. Violations go to
// Builder::violated(). An oracle whose functions are never called judges nothing.
//
// A version is any number that grows with each write to its key; 0 means that the key was never written.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "sim/run/system.h"

namespace mneme::sim {

class Oracles {
 public:
  // Call in System::build(). This object must exist until the run ends.
  explicit Oracles(Builder& builder);
  Oracles(const Oracles&) = delete;

  // Property "durability": after a crash a server has every version that it acknowledged, or a later one. Call
  // acknowledged() before the reply leaves, and recovered() after each start. Not for disks that faults may damage.
  void acknowledged(const std::string& key, uint64_t version);
  void recovered(const std::function<uint64_t(const std::string& key)>& version_of);

  // Property "monotonic reads": a client never reads a version below one that it has read or written.
  void wrote(const std::string& key, uint64_t version);
  void read(const std::string& key, uint64_t version);

  // Property "convergence": at rest, all servers have the same state. Call after each start and each change.
  void has_state(uint64_t digest);

  // Property "progress": whatever a machine attempts, such as "write", succeeds at least once after faults have ended.
  // So the program must repeat each kind of attempt after Builder::faults_end().
  void attempted(const std::string& what, bool succeeded);

  // Property "resources": a server's counter never exceeds its bound, and is 0 at rest. Call after each change. The
  // counters of a process end with it.
  void uses(const std::string& what, uint64_t amount, uint64_t bound);

 private:
  using Name = std::pair<std::string, std::string>;  // of a machine, and of something on it
  struct Counter {
    const Machine* machine = nullptr;
    uint64_t boots = 0;  // of the machine, when the amount was reported
    uint64_t amount = 0;
  };
  const std::string& caller() const;
  Verdict at_rest() const;

  Builder& builder_;
  std::map<std::string, std::map<std::string, uint64_t>> acknowledged_;  // highest version, by machine and key
  std::map<Name, uint64_t> seen_;                                        // highest version
  std::map<std::string, uint64_t> digests_;                              // by machine
  std::map<Name, bool> succeeded_;                                       // after faults have ended
  std::map<Name, Counter> counters_;
};

}  // namespace mneme::sim
