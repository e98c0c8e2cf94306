// Turns the dirty pages of a paged value into entries (core/kv/stored/page_format.h).
#pragma once

#include "core/kv/pages/fields.h"
#include "core/storage/memory_run.h"

namespace mneme::kv {

// Saves children before their parents, and makes them clean, until `out` has `max_bytes`. Returns true once the whole
// value is saved. Call this only between two units. `out` must become a run of the table before anything is evicted.
bool save_pages(Fields& fields, storage::MemoryRunBuilder& out, size_t max_bytes);

// Adds entries with which a reader of the runs sees the value as it is now. They must never reach the table's runs.
void copy_unsaved_pages(const Fields& fields, storage::MemoryRunBuilder& out);

}  // namespace mneme::kv
