// Merges a further Compose file into the first, as `docker compose -f a -f b` does.
#pragma once

#include "cmd/systems/containers/yaml.h"

namespace mneme::cmd {

// Maps are merged, lists are joined, and commands and texts replaced. The tags !reset and !override remove and replace
// any value. If two variables have the same name, or two volumes the same target, ComposeReader takes the later one.
void merge_compose(Yaml& top, Yaml later);

}  // namespace mneme::cmd
