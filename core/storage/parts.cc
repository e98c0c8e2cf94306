#include "core/storage/parts.h"

#include <algorithm>
#include <utility>

namespace mneme::storage {

void PartReader::begin_run() {
  taken_ = 0;
  key_.back() = 0;
}

// Copies the wanted parts out of `entries`. Returns true if the entries have ended among the parts, so the run has more
// of them.
bool PartReader::take_parts(std::string_view entries) {
  const std::string_view prefix = std::string_view(key_).substr(0, key_.size() - 1);
  const size_t taken_before = taken_;
  for (Entry entry; take_entry(entries, entry);) {
    if (entry.key < key_) continue;
    const size_t number = static_cast<uint8_t>(entry.key.back());
    if (prefix_of_part(entry) != prefix || number >= missing_) return false;
    parts_[number] = entry.value;
    key_.back() = static_cast<char>(number + 1);
    ++taken_;
    if (number + 1 == missing_) {
      missing_ -= taken_;
      return false;
    }
  }
  return taken_ > taken_before;
}

Result<std::string_view> PartReader::entries_at(const std::shared_ptr<SortedFile>& file, BlockPlace place) {
  const bool is_later = file == file_ && place.offset >= read_.offset;
  if (!is_later || place.end() > read_.end()) {
    const bool is_near = is_later && place.offset <= read_.end() + read_.size / 2;
    const uint64_t ahead =
        std::min({2 * read_.size, file->tuning().read_ahead_bytes, file->info().bytes - place.offset});
    read_ = {place.offset, std::max(place.size, is_near ? ahead : 0)};
    file_ = nullptr;
    TRY(file->read(read_, buffers_.stored));
    file_ = file;
  }
  return file->entries_of(std::string_view(buffers_.stored).substr(place.offset - read_.offset, place.size),
                          place.offset, buffers_.content);
}

Result<void> PartReader::read_run(const Run& run, const FilterProbe& probe) {
  begin_run();
  if (key_ < run.from) {  // a step of a merge may end between two parts
    if (prefix_of_part({run.from}) != prefix_of_part({key_})) return {};
    key_ = run.from;
  }
  for (size_t file = run.file_for(key_); file < run.files.size(); file = run.file_for(key_)) {
    const std::optional<BlockPlace> place = TRY(run.files[file]->block_with(key_, probe));
    if (!place || !take_parts(TRY(entries_at(run.files[file], *place)))) break;
  }
  return {};
}

Result<std::span<const std::string>> PartReader::read(const Layers& layers, std::string_view prefix, size_t count) {
  const FilterProbe probe(prefix);
  parts_.resize(std::max(parts_.size(), count));
  missing_ = count;
  key_.assign(prefix).push_back(0);
  for (auto run = layers.recent.rbegin(); missing_ > 0 && run != layers.recent.rend(); ++run) {
    if (!(*run)->may_have_parts(probe)) continue;
    begin_run();
    take_parts((*run)->from(key_));
  }
  const std::shared_ptr<const Version> files = layers.files;
  for (auto run = files->runs.begin(); missing_ > 0 && run != files->runs.end(); ++run) TRY(read_run(*run, probe));
  if (missing_ > 0) return fail(ErrorCode::kInvalid, "the sorted files lack a part of a page");
  return std::span<const std::string>(parts_).first(count);
}

}  // namespace mneme::storage
