// This node's copy of the shard map.
//
// The copy is the newest version that the node has received: from its own replica of the meta group through
// adopt_if_newer(), or from another node through apply_change() or adopt_whole_if_newer(). It may be older than the
// meta group's map. Then a request may first go to a node that no longer has the key. No wrong answer can follow,
// because each shard's own log decides which slots the shard serves.
//
// The node also saves the copy in the file `map`, so that after a restart it knows the other nodes' addresses. Format
// version 1, little-endian:
//
//   offset size
//        0    8  magic "MNEMEMAP"
//        8    4  format version (1)
//       12    4  n: length of the map
//       16    n  the map, as shard::Map::encode() has it
//     16+n    8  checksum: XXH3 of all bytes before it
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/shard/map.h"
#include "core/store/recount.h"

namespace mneme::node {

class MapCache {
 public:
  explicit MapCache(Env& env)
      : env_(env),
        map_(std::make_shared<const shard::Map>()),
        changed_(env.scheduler),
        unsaved_(env.scheduler),
        users_changed_(env.scheduler) {}

  // Replaces the map by that of the file. kNotFound: there is no file. kCorrupt, kUnsupported: it cannot be used.
  // Suspends.
  Result<void> load();
  // Writes the current map to the file. Suspends.
  Result<void> save();
  // Saves the map whenever it has changed, at most once a second and a large map less often, but changed users at once.
  // Needs a fiber of its own: returns only with an error of the disk, and if the disk is full, tries again later.
  // `node` determines when the first save happens, so that not all nodes save a large map at the same time.
  Result<void> run(NodeId node);

  const shard::Map& map() const { return *map_; }
  const std::shared_ptr<const shard::Map>& shared() const { return map_; }
  uint64_t version() const { return map_->version(); }
  uint64_t saved_version() const { return saved_version_; }
  // Replaces the map by `map` if that is newer and of the same cluster; otherwise returns false. Keeps the previous map
  // for a few seconds, for changes_since(). This needs little memory if `map` was made by changing a copy of the
  // previous one, because the two then share all unchanged parts.
  bool adopt_if_newer(std::shared_ptr<const shard::Map> map);
  // Like adopt_if_newer(), for a map that was decoded as a whole and so shares no memory with earlier ones. Forgets all
  // earlier maps and changes: to keep and compare two complete maps would cost too much memory and time.
  void adopt_whole_if_newer(shard::Map map);
  // Replaces the map by one of the same version, because this node's copy has another content.
  void correct(shard::Map map);
  // What to send to a node whose map has this version: the encoded changes (Map::encode_change_since()) that lead from
  // there to the current map, in the order in which apply_change() must get them. Empty: this node cannot tell what has
  // changed since `version`, so send the whole map.
  //
  // After adopt_if_newer(), the result is one change, computed from the earlier map. After apply_change(), the result
  // is a list of the changes that this node itself has received, of which it keeps only the latest.
  using Changes = std::vector<std::shared_ptr<const std::string>>;
  Changes changes_since(uint64_t version);
  // A version that this node has had for at least a second. The meta group's leader sends each change to all nodes, so
  // a node whose map is older than this has probably missed a change.
  uint64_t settled_version();
  // Applies one of the changes that changes_since() returned on another node. Ignores a change that starts from another
  // version than the current one. kCorrupt, kUnsupported, kTooLarge: the change is malformed.
  Result<void> apply_change(std::string_view change);
  // Suspends until the map's version is not `version`.
  void wait_for_change(uint64_t version) {
    changed_.wait_until([&] { return map_->version() != version; });
  }
  // The same, but gives up at time `at`.
  void wait_for_change(uint64_t version, Instant at) {
    changed_.wait_until(env_.clock.timers(), at, [&] { return map_->version() != version; });
  }

  // Revisions of the map's users (core/service/admin/access/replication.h).
  uint64_t saved_users_revision() const { return saved_users_; }
  uint64_t newest_users_revision() const { return newest_users_; }  // of any map or ping since the start
  bool has_heard_of_users() const { return has_heard_of_users_; }
  void note_users_of_peer(uint64_t revision);
  void wait_for_other_users(uint64_t revision) {  // also ends after correct()
    users_changed_.wait_until(
        [&] { return std::exchange(is_corrected_, false) || map_->users().revision != revision; });
  }

 private:
  friend Recount;

  struct EarlierMap {
    std::shared_ptr<const shard::Map> map;
    Instant replaced_at;
  };
  // A change that apply_change() has applied.
  struct ReceivedChange {
    uint64_t version_before;
    std::shared_ptr<const std::string> change;
  };
  bool is_newer(const shard::Map& map) const;
  void adopt(std::shared_ptr<const shard::Map> map);
  void adopt_whole(shard::Map map);
  void forget_old_maps();
  void pause_saving(Duration duration, uint64_t users_revision);

  Env& env_;
  std::shared_ptr<const shard::Map> map_;
  std::deque<EarlierMap> earlier_;  // oldest first
  // Results of changes_since() that were computed from `earlier_`, by version. Cleared when the map changes.
  std::map<uint64_t, std::shared_ptr<const std::string>> computed_changes_;
  std::deque<ReceivedChange> received_;  // oldest first, without gaps; the last one leads to map_
  size_t received_bytes_ = 0;
  // settled_version() returns settled_version_. The map had recent_version_ at recent_since_. A second later,
  // recent_version_ becomes the settled one.
  uint64_t settled_version_ = 0;
  uint64_t recent_version_ = 0;
  Instant recent_since_;
  uint64_t saved_version_ = 0;  // the version in the file
  bool is_corrected_ = false;   // since wait_for_other_users() has last returned
  bool is_file_wrong_ = false;  // correct() was called since the last save began
  size_t saved_bytes_ = 0;      // size of the file, as last read or written
  fiber::Condition changed_;    // wakes wait_for_change()
  fiber::Condition unsaved_;    // wakes run()
  uint64_t saved_users_ = 0;
  uint64_t newest_users_ = 0;
  bool has_heard_of_users_ = false;
  fiber::Condition users_changed_;
};

}  // namespace mneme::node
