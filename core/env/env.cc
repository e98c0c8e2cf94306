#include "core/env/env.h"

#include "core/base/tuning.h"

namespace mneme {

constinit const Tuning kRealTuning;
constinit const env::Workers env::kNoWorkers;

}  // namespace mneme
