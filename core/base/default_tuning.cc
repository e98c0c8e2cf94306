#include "core/base/default_tuning.h"

#include <cstddef>

#include "core/base/check.h"

namespace mneme {

namespace {

constexpr std::max_align_t kNoTuning{};  // a reference needs an object, even if nobody reads it
constinit const void* registered_tuning = &kNoTuning;

}  // namespace

bool register_default_tuning(const Tuning& tuning) {
  CHECK(registered_tuning == &kNoTuning);
  registered_tuning = &tuning;
  return true;
}

const Tuning& default_tuning() { return *static_cast<const Tuning*>(registered_tuning); }

}  // namespace mneme
