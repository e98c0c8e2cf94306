// A client that writes the keys of a backup while that backup is being restored, and then judges what they hold.
//
//   Rival rival(saved, nodes, choice);
//   rival.write(env);          // in a process of its own, until stop()
//   TRY(rival.judge(cluster)); // when the restore has ended, in whatever way
//
// An acknowledged write must survive the restore, and a refused one must have no effect.
#pragma once

#include <map>

#include "core/backup/remote.h"
#include "sim/store/clients/backups/oracle.h"
#include "sim/store/model/words.h"

namespace mneme::sim {

class Rival {
 public:
  // `choice` seeds all draws of the rival, and is part of the value that it writes.
  Rival(const BackupContents& saved, std::vector<env::Address> nodes, uint64_t choice);

  void write(Env& env);  // suspends
  void stop() { is_stopped_ = true; }
  // Returns kCorrupt for a violation, or an error of the cluster. Suspends.
  Result<void> judge(backup::RemoteCluster& cluster) const;

 private:
  // A key keeps the highest outcome of all writes to it.
  enum class Outcome : uint8_t { kRefused, kUnknown, kAcknowledged };

  uint64_t below(uint64_t count);
  std::vector<Words> draw_write(const std::string& first, const std::string& second);

  const std::vector<env::Address> nodes_;
  const std::string value_;
  uint64_t choice_;
  int database_ = 0;
  std::vector<std::string> keys_;  // never empty
  std::map<std::string, Outcome> outcomes_;
  bool is_stopped_ = false;
};

}  // namespace mneme::sim
