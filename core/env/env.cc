#include "core/env/env.h"

namespace mneme {

constinit const env::Workers env::kNoWorkers;

}  // namespace mneme
