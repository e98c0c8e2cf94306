// Makes the changes of a simulated disk's tree and files, and decides when they become durable.
//
//   file_system.write(inode, 0, bytes);
//   DiskSync sync{inode};
//   file_system.begin_sync(sync);   // time passes, and other fibers may write
//   file_system.end_sync(sync);
//
// With kPosix, only syncs make anything durable, and a power loss leaves any state that disk_tree.h and file_content.h
// allow. With kExt4, journal.h decides. Callers check names and space first, and add latencies. Nothing here suspends.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <span>

#include "sim/world/file_system/journal.h"
#include "sim/world/file_system/loss_script.h"

namespace mneme::sim {

class FileSystem {
 public:
  FileSystem(World& world, uint32_t actor, FileSystemKind kind, DiskTree& tree);

  // These work like the methods of DiskTree with the same names.
  using Place = DiskTree::Place;
  std::shared_ptr<Inode> make(const Place& at, bool directory);
  std::shared_ptr<Inode> make_unnamed() { return tree_.make_unnamed(); }
  void link(const Place& at, const std::shared_ptr<Inode>& file);
  void remove(const Place& what);
  void rename(const Place& from, const Place& to);
  void exchange(const Place& one, const Place& other);
  void set_attributes(const std::shared_ptr<Inode>& inode, const std::string& path, const FileAttributes& attributes);
  void become(const DiskTree& other);
  std::shared_ptr<Inode> adopt(const Place& at, bool directory, const SparseBytes& content);

  // These work like the methods of FileContent with the same names.
  void write(const std::shared_ptr<Inode>& inode, uint64_t offset, ByteView data);
  void truncate(const std::shared_ptr<Inode>& inode, uint64_t size);

  // These two promise nothing in POSIX. On ext4, the data is durable with the next commit.
  void start_writeback(const std::shared_ptr<Inode>& inode, FileRange range);
  void closed_after_truncation(const std::shared_ptr<Inode>& inode);

  void begin_sync(DiskSync& sync);
  void end_sync(const DiskSync& sync);
  // Ends the sync as a failed one (disk_state.h). `cause` names the decisions.
  void fail_sync(const DiskSync& sync, uint64_t cause);
  // Does the background work that is due. Call before looking at durable bytes.
  void catch_up();
  // Simulates a power loss, and reports the losses to the trace. `lies` are the syncs that have returned without an
  // effect. With `loses_all`, only what is guaranteed to be durable survives.
  void power_loss(uint64_t cause, std::span<const DiskSync> lies, bool loses_all);
  // Lets a code of loss_script.h decide the next power loss.
  void script_next_loss(uint64_t code) { next_loss_ = code; }
  // Returns up to `max_states` states that a power loss could leave now. Changes nothing that a process or a later loss
  // could notice.
  DiskStates states_after_power_loss(size_t max_states);

 private:
  void change_tree(const std::function<void()>& change);
  void follow_journal();
  const Persisted& persisted(const std::shared_ptr<Inode>& inode);
  uint64_t key(uint64_t cause) const { return (uint64_t{actor_} << 48) + cause; }
  uint64_t versions_lost(uint64_t versions, Choice choice, uint64_t a, uint64_t b, uint64_t c = 0);
  void settle(const std::shared_ptr<Inode>& inode, uint64_t size_version, Choice choice, uint64_t cause,
              const std::function<bool(uint64_t page)>& may_be_newer);
  std::vector<DiskTree::Change> lose_changes(uint64_t cause, bool loses_all);
  void lose_content(const std::shared_ptr<Inode>& inode, uint64_t cause, bool loses_all);
  std::vector<DiskTree::Change> lose(uint64_t cause, bool loses_all);
  void restart();

  World& world_;
  uint32_t actor_;
  bool is_ext4_;
  DiskTree& tree_;
  std::optional<Journal> journal_;        // With kPosix, only a recorded run has a journal, for DiskLoss::ext4_keeps.
  std::map<uint64_t, Persisted> ranges_;  // With kPosix: what syncs of ranges have persisted, keyed by Inode::number.
  uint64_t next_loss_ = 0;                // see script_next_loss()
  LossScript* script_ = nullptr;          // Decides the power loss in progress. If null, the seed decides.
};

}  // namespace mneme::sim
