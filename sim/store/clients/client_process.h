// The interface of a kv run's client, whose process may be killed and started again.
#pragma once

#include "core/env/env.h"

namespace mneme::sim {

class KvClientProcess {
 public:
  virtual ~KvClientProcess() = default;
  // Runs as the client's process. Performs the planned operations that no earlier process has begun; returns when all
  // are done.
  virtual Result<void> run(Env& env) = 0;
  virtual bool finished() const = 0;
};

}  // namespace mneme::sim
