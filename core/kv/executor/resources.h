// What all executors of a node share.
#pragma once

#include <memory>

#include "core/kv/table/cache.h"
#include "core/script/interpreter.h"

namespace mneme::kv {

struct Resources {
  explicit Resources(std::shared_ptr<Cache> memory)
      : cache(std::move(memory)),
        lua(std::make_shared<script::Interpreter>(cache->tuning().script_work, cache->tuning().compiled_script_bytes)) {
  }

  std::shared_ptr<Cache> cache;
  std::shared_ptr<script::Interpreter> lua;  // Holds the compiled scripts of all shards.
};

}  // namespace mneme::kv
