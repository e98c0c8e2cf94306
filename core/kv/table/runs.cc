#include "core/kv/table/runs.h"

#include <algorithm>

namespace mneme::kv {

storage::Layers Runs::layers_with_changes(bool with_pages) const {
  storage::Layers layers = layers_;
  if (auto run = changes.copy(std::make_shared<size_t>(0), with_pages)) layers.recent.push_back(std::move(run));
  return layers;
}

bool Runs::is_dirty(const Record& record) const {
  if (record.version() <= flushed_version_) return false;
  return record.version() != spilled_version_ || record.spill == spill_;
}

size_t Runs::seal_part() {
  std::shared_ptr<const storage::MemoryRun> run = changes.seal_part(cache_->run_bytes());
  if (!run) return 0;
  const size_t bytes = run->bytes();
  cache_->counts.applied_bytes += bytes;
  auto& recent = layers_.recent;
  const size_t small = cache_->tuning().small_run_bytes;
  while (recent.size() > frozen_runs_ && run->bytes() < small &&
         recent.back()->bytes() <= std::min(2 * run->bytes(), small)) {
    storage::MemoryRunBuilder both;
    both.add(*recent.back());
    both.add(*run);
    run_bytes_ -= recent.back()->bytes();
    recent.pop_back();
    run = both.build(cache_->run_bytes());
  }
  run_bytes_ += run->bytes();
  recent.push_back(std::move(run));
  return bytes;
}

void Runs::seal() {
  while (seal_part() > 0) continue;
}

Frozen Runs::freeze(uint64_t version, bool is_spill) {
  seal();
  frozen_runs_ = layers_.recent.size();
  return {layers_, lineage_, version, is_spill};
}

std::shared_ptr<const storage::Version> Runs::flushed(const Frozen& frozen, std::optional<storage::Run> run,
                                                      std::shared_ptr<const Summary> summary) {
  constexpr uint8_t kLastSpill = 127;
  const bool continues = frozen.lineage == lineage_;
  auto files = std::make_shared<storage::Version>(continues ? *layers_.files : *frozen.layers.files);
  if (run) files->runs.insert(files->runs.begin(), std::move(*run));
  if (!continues) return files;
  for (const auto& flushed : frozen.layers.recent) run_bytes_ -= flushed->bytes();
  layers_.recent.erase(layers_.recent.begin(), layers_.recent.begin() + std::ssize(frozen.layers.recent));
  frozen_runs_ = 0;
  layers_.files = files;
  flushed_version_ = frozen.is_spill ? frozen.version - 1 : frozen.version;
  if (frozen.is_spill) {
    spilled_version_ = frozen.version;
    spill_ = spill_ % kLastSpill + 1;
  }
  summary_ = std::move(summary);
  return files;
}

void Runs::restore(std::shared_ptr<const Summary> summary, std::shared_ptr<const storage::Version> files) {
  flushed_version_ = summary->version_base + summary->index.value;
  layers_.files = std::move(files);
  summary_ = std::move(summary);
}

void Runs::share_with(Runs& child) {
  seal();
  child.layers_ = layers_;
  child.run_bytes_ = run_bytes_;
  child.flushed_version_ = flushed_version_;
  child.spilled_version_ = spilled_version_;
  child.spill_ = spill_;
}

}  // namespace mneme::kv
