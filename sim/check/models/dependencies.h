// The graph of dependencies between transactions, and the cycles that each level of isolation forbids (Adya, "Weak
// Consistency", 1999). An edge from A to B means that A must precede B:
//
//   ww  B appended after an element of A         rw  A did not see an element of B
//   wr  B read an element of A                   rt  A returned before B was called
//
//   cycle          its edges                              forbidden from
//   G0             ww                                     read-committed
//   G1c            ww and wr                              read-committed
//   G-single       also one rw                            snapshot-isolation
//   G-nonadjacent  several rw, no two of them in a row    snapshot-isolation
//   G2-item        two rw in a row                        serializable
//   ...-realtime   any of these with rt                   strict-serializable
#pragma once

#include <string>
#include <vector>

#include "sim/check/models/cycles.h"

namespace mneme::check {

// Each level forbids the cycles of those before it.
enum class Isolation : uint8_t { kReadUncommitted, kReadCommitted, kSnapshot, kSerializable, kStrictSerializable };

struct Dependency {
  enum Type : uint8_t { kWriteWrite, kWriteRead, kReadWrite, kRealTime };
  Type type;
  uint32_t from;
  uint32_t to;
  uint32_t earlier = 0;  // ww, wr: the element that `from` appended
  uint32_t later = 0;    // ww, rw: the element that `to` appended
};

class DependencyGraph {
 public:
  // The transactions are the nodes 0 to `transactions` - 1.
  explicit DependencyGraph(uint32_t transactions) : transactions_(transactions), nodes_(transactions) {}

  // A node that joins edges of one type (cycles.h). No transaction may reach itself through junctions alone.
  uint32_t add_junction() { return nodes_++; }
  // Ignores an edge from a transaction to itself.
  void add(const Dependency& edge);

  // Returns a short cycle without junctions, of the lowest level that has one; empty if `level` allows all cycles.
  std::vector<Dependency> forbidden_cycle(Isolation level) const;

 private:
  std::vector<Dependency> cycle_at(Isolation level) const;
  std::vector<Arc> cycle_without_adjacent_rw() const;

  const uint32_t transactions_;
  uint32_t nodes_;
  std::vector<Dependency> edges_;
};

// Returns the cycle's name from the table above.
std::string anomaly_of(const std::vector<Dependency>& cycle);

}  // namespace mneme::check
