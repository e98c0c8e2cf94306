#include "cmd/store/import/finish.h"

#include "cmd/store/import/held_times.h"
#include "cmd/store/import/replica/marker.h"

namespace mneme::cmd::importing {

namespace {

using MarkerNames = std::vector<std::string>;

// Prefix of a marker that has lost its position although the copy is complete.
constexpr std::string_view kFinishing = "finishing";

Result<MarkerNames> find_markers(Target& target) {
  MarkerNames markers;
  TRY(target.scan(kMarkerDatabase, [&](std::span<const protocol::Reply> names) -> Result<void> {
    for (const protocol::Reply& name : names)
      if (name.text.starts_with(kMarkerPrefix)) markers.push_back(name.text);
    return {};
  }));
  return markers;
}

Result<void> overwrite_markers(Target& target, const MarkerNames& markers, std::string_view value) {
  for (const std::string& marker : markers) TRY(target.call(kMarkerDatabase, {"SET", marker, value, "XX"}));
  return {};
}

// The markers lose their positions before any time is released, because writes cannot be replayed on keys that expire.
Result<void> begin_finishing(const Job& job, const MarkerNames& markers) {
  const std::string marker = Marker{.lacks_default_rules = job.account.lacks_default_rules}.encode();
  return overwrite_markers(job.target, markers, std::string(job.account.gaps() == 0 ? kFinishing : "") + marker);
}

// The markers go last, so that --finish still knows after an interruption whether the copy is complete.
Result<void> end_finishing(Target& target, const MarkerNames& markers) {
  TRY(target.end_import());
  for (const std::string& marker : markers) TRY(target.call(kMarkerDatabase, {"DEL", marker}));
  return {};
}

Result<void> note_missing_data(const Job& job, const MarkerNames& markers) {
  for (const std::string& name : markers) {
    const std::string value = TRY(job.target.call(kMarkerDatabase, {"GET", name})).text;
    const Marker marker = Marker::decode(value);
    job.account.earlier_gaps +=
        marker.gaps + (marker.position.history.empty() && !value.starts_with(kFinishing) ? 1 : 0);
    job.account.lacks_default_rules |= marker.lacks_default_rules;
    for (const auto& [database, key] : marker.stale)
      job.account.refused_writes.add({database, key, "the import had yet to fetch it from the source"});
  }
  return {};
}

// The import of an older release has let clients write, and they may rename a key from before the cursor to behind it.
// Returns whether a time was held.
Result<bool> release_times_beside_writers(Target& target) {
  bool has_released = false;
  while (TRY(release_times(target, /*of_fields=*/true)) > 0) has_released = true;
  return has_released;
}

Result<bool> has_any_keys(Target& target) {
  for (uint32_t database = 0; database < target.databases(); ++database)
    if (TRY(target.has_keys(database))) return true;
  return false;
}

}  // namespace

Result<void> forbid_continuing(Target& target) {
  const MarkerNames markers = TRY(find_markers(target));
  return overwrite_markers(target, markers, Marker().encode());
}

Result<void> finish_import(const Job& job) {
  const MarkerNames markers = TRY(find_markers(job.target));
  TRY(begin_finishing(job, markers));
  TRY(release_times(job.target, job.account.has_held_fields));
  return end_finishing(job.target, markers);
}

Result<void> finish_interrupted_import(const Job& job) {
  const bool was_open = TRY(job.target.join_open_import());
  if (was_open) TRY(job.target.begin_import());  // its process may still run
  const MarkerNames markers = TRY(find_markers(job.target));
  TRY(note_missing_data(job, markers));
  TRY(begin_finishing(job, markers));
  const bool has_released = TRY(release_times_beside_writers(job.target));
  if (markers.empty()) {
    if (!was_open && !has_released)
      return fail(ErrorCode::kNotFound, "the cluster has no unfinished import, so nothing was changed; check --node");
    // The import has died during a command such as FLUSHDB, or before it had a position.
    if (TRY(has_any_keys(job.target))) ++job.account.earlier_gaps;
  }
  return end_finishing(job.target, markers);
}

}  // namespace mneme::cmd::importing
