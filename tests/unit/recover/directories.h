// Moves data directories between simulated machines, because a recovery needs all survivors on one.
#pragma once

#include <list>
#include <map>

#include "core/node/recover/recover.h"
#include "tests/unit/node/cluster.h"
#include "tests/unit/node/files.h"

namespace mneme::node::recover {

inline constexpr size_t kTestSegmentBytes = 16 * limits::kKiB;
using FilesByNode = std::map<uint64_t, Files>;

inline Result<void> put_files_durably(Env& env, const Files& files) {
  TRY(put_files(env, files));
  for (const std::string& name : TRY(env.disk.list("")))
    if (!files.contains(name)) TRY(env.disk.sync_dir(name));
  return env.disk.sync_dir("");
}

// A folder of a disk as a disk of its own.
class Subdirectory final : public env::Disk {
 public:
  Subdirectory(env::Disk& disk, std::string name, size_t& calls) : disk_(disk), name_(std::move(name)), calls_(calls) {}

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override {
    return disk_.open(in(path), mode);
  }
  Result<std::vector<std::string>> list(const std::string& path) override { return disk_.list(in(path)); }
  Result<void> make_dir(const std::string& path) override { return disk_.make_dir(in(path)); }
  Result<void> rename(const std::string& from, const std::string& to) override {
    return disk_.rename(in(from), in(to));
  }
  Result<void> remove(const std::string& path) override { return disk_.remove(in(path)); }
  Result<void> sync_dir(const std::string& path) override { return disk_.sync_dir(in(path)); }
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string& path) override { return disk_.lock(in(path)); }

 private:
  std::string in(const std::string& path) {
    ++calls_;
    return path.empty() ? name_ : name_ + "/" + path;
  }

  env::Disk& disk_;
  std::string name_;
  size_t& calls_;
};

// The folders PREFIX1, PREFIX2, ... of a process's disk, one for each survivor.
struct Mounts {
  Mounts(Env& env, const FilesByNode& survivors, const std::string& prefix = "n") : root(env.disk) {
    for (const auto& [node, files] : survivors) {
      const std::string name = prefix + std::to_string(node);
      env::Disk& disk = disks.emplace_back(env.disk, name, *calls);
      directories.push_back({name, {env.scheduler, env.clock, env.network, disk, env.random, env.trace}});
    }
  }
  Result<void> fill(const FilesByNode& survivors) {
    for (auto directory = directories.begin(); const auto& [node, files] : survivors) {
      Env& env = (directory++)->env;
      TRY(env.disk.make_dir(""));
      TRY(put_files_durably(env, files));
    }
    return root.sync_dir("");
  }
  Result<void> read(FilesByNode& survivors) {
    for (auto directory = directories.begin(); auto& [node, files] : survivors)
      files = TRY(get_files((directory++)->env));
    return {};
  }

  env::Disk& root;
  // The number of calls to all disks. A rename counts twice.
  std::shared_ptr<size_t> calls = std::make_shared<size_t>(0);
  std::list<Subdirectory> disks;
  std::vector<DataDirectory> directories;
};

template <class T>
std::string error_of(const Result<T>& result) {
  return result ? "" : result.error().message;
}

// A Cluster with small logs, and the steps of an operator who recovers it.
class LostCluster : public Cluster {
 public:
  explicit LostCluster(uint32_t shards, replica::Observer* observer = nullptr)
      : Cluster([=](Config& config) {
          config.shards = shards;
          config.appear = "cluster";
          config.election_timeout = config.request_timeout = 300ms;
          config.heartbeat_interval = 60ms;
          config.segment_bytes = kTestSegmentBytes;
          config.checkpoint_log_bytes = 4 * limits::kKiB;
          config.keep_entries = 10;
          config.observer = observer;
        }) {}

  void power_off(const std::vector<uint64_t>& nodes) {
    in_world([&] {
      for (const uint64_t node : nodes) machine(node).crash(sim::CrashKind::kPowerLoss);
    });
  }
  // Stops all nodes, and returns the directories of some.
  FilesByNode lose_all_but(const std::vector<uint64_t>& nodes) {
    power_off({1, 2, 3, 4});
    FilesByNode survivors;
    for (const uint64_t node : nodes)
      run_to_end(node, [&](Env& env) -> Result<void> {
        survivors[node] = TRY(get_files(env));
        return {};
      });
    return survivors;
  }
  // Runs the recovery on the client's machine.
  Result<Report> try_recovery(FilesByNode& survivors, Options options = {}) {
    Mounts mounts(env(), survivors, fmt::format("{}-n", ++recoveries_));
    TRY(mounts.fill(survivors));
    options.segment_bytes = kTestSegmentBytes;
    auto report = recover_cluster(mounts.directories, options);
    TRY(mounts.read(survivors));
    return report;
  }
  // The nodes start with their old options.
  Report recover_and_start(FilesByNode survivors, const Options& options = {}) {
    const auto report = try_recovery(survivors, options);
    REQUIRE(error_of(report) == "");
    for (const auto& survivor : survivors) start_with(survivor.first, survivor.second);
    return *report;
  }
  void start_with(uint64_t node, const Files& files) {
    in_world([&] { machine(node).disk().wipe(); });
    run_to_end(node, [&](Env& env) { return put_files_durably(env, files); });
    in_world([&] { boot(node); });
  }
  // Repeats the command until its reply is no error.
  Reply answer(uint64_t node, const std::vector<std::string_view>& words) {
    Result<Reply> reply;
    const bool answered = within(10, [&] {
      reply = try_to_ask(node, words);
      return reply && reply->kind != Reply::Kind::kError;
    });
    INFO(words[0] << ": " << (reply ? reply->text : reply.error().message));
    REQUIRE(answered);
    return *reply;
  }
  void reshape(uint64_t node, const std::vector<std::string_view>& words) {
    REQUIRE(outcome(node, answer(node, words).integer) == "done");
  }

 private:
  void run_to_end(uint64_t node, const sim::Machine::Program& program) {
    in_world([&] { run_on(node, program); });
    while (machine(node).running()) sleep(1ms);
  }

  int recoveries_ = 0;
};

inline const ShardReport& shard_of(const Report& report, std::string_view key) {
  return *std::ranges::find_if(report.shards, [&](const ShardReport& shard) { return slot_of(key) < shard.slots.end; });
}

}  // namespace mneme::node::recover
