// Describes the store's nodes in a stopped run: their replicas with role, log and table.
#pragma once

#include "sim/run/inspector.h"
#include "sim/store/cluster/nodes.h"
#include "sim/store/cluster/replicas.h"
#include "sim/world/world.h"

namespace mneme::sim {

class KvInspector final : public Inspector {
 public:
  // All references outlive this object.
  KvInspector(World& world, const KvReplicas& replicas, const KvNodes& nodes)
      : world_(world), replicas_(replicas), nodes_(nodes) {}

  std::string role_of(uint32_t machine) const override;
  std::string state_of(uint32_t machine) const override;
  std::string value_of(uint32_t machine, std::string_view key) const override;
  std::string table_of(uint32_t machine) const override;
  std::string log_of(uint32_t machine, uint64_t count) const override;

 private:
  World& world_;
  const KvReplicas& replicas_;
  const KvNodes& nodes_;
};

}  // namespace mneme::sim
