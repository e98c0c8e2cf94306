// An object store for the drill of backups. Each request takes effect at one moment, between two calls of `travel`.
#pragma once

#include <set>

#include "core/backup/bucket.h"

namespace mneme::sim {

class MemoryBucket final : public backup::Bucket {
 public:
  std::function<Result<void>()> travel;  // may suspend; an error loses the request or its reply
  std::function<bool()> repeats;         // If this returns true, a PUT is sent again, as after a lost reply.
  bool matches_bare_tags = false;        // If set, only tags without quotes match, as in Ceph.
  bool loses_files = false;              // each new sorted file is acknowledged, and then removed

  Result<Object> get(const std::string& name) override {
    TRY(travel());
    if (!objects_.contains(name)) return fail(ErrorCode::kNotFound, name + " does not exist");
    Object object{objects_.at(name), tag_of(name, "\"")};
    TRY(travel());
    return object;
  }

  Result<void> put(const std::string& name, std::string_view bytes,
                   std::optional<std::string_view> expected_tag) override {
    if (name.starts_with(storage::kSortedDirectory) && !uploaded_.insert(name).second) has_reused_name_ = true;
    do {
      TRY(travel());
      if (expected_tag && expected_tag != tag_of(name, matches_bare_tags ? "" : "\""))
        return fail(ErrorCode::kBusy, name + " has changed");
      if (!loses_files || !name.starts_with(storage::kSortedDirectory)) objects_[name] = bytes;
    } while (repeats());
    return travel();
  }

  Result<void> remove(const std::string& name) override {
    TRY(travel());
    objects_.erase(name);
    return travel();
  }

  // Each name is a page of its own.
  Result<Sizes> list(const std::string& folder) override {
    Sizes sizes;
    for (std::string last = folder + "/";;) {
      TRY(travel());
      const auto next = objects_.upper_bound(last);
      if (next == objects_.end() || !next->first.starts_with(folder + "/")) return sizes;
      last = next->first;
      sizes[last.substr(folder.size() + 1)] = next->second.size();
    }
  }

  // True if a file name was uploaded twice. A removal that arrives late would then delete the second upload.
  bool has_reused_name() const { return has_reused_name_; }

 private:
  std::string tag_of(const std::string& name, const char* quote) const {
    return objects_.contains(name) ? quote + std::to_string(xxh3(objects_.at(name))) + quote : "";
  }

  std::map<std::string, std::string> objects_;
  std::set<std::string> uploaded_;
  bool has_reused_name_ = false;
};

}  // namespace mneme::sim
