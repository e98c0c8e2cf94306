// The real world for contract tests: TCP on the loopback interface, and files in a temporary directory that is removed
// with the object.
#pragma once

#include <stdlib.h>

#include <filesystem>
#include <optional>
#include <string>

#include "core/env/env.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/tcp.h"
#include "net/threads.h"
#include "net/trace.h"
#include "tests/test.h"
#include "tests/unit/contract/socket_filter.h"

namespace mneme::contract {

class TemporaryDirectory {
 public:
  TemporaryDirectory() {
    const char* base = ::getenv("TMPDIR");
    path_ = std::string(base && *base ? base : "/tmp") + "/mneme-contract-XXXXXX";
    if (!::mkdtemp(path_.data())) FAIL("no temporary directory " << path_);
  }
  ~TemporaryDirectory() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

// kCarriers: threads that receive and send for a busy reactor.
template <disk::Way kWay, size_t kCarriers = 0>
class RealWorld {
 public:
  RealWorld() {
    disk::Options options{.root = directory_.path(), .way = kWay};
    auto opened = disk::open_disk(scheduler_, loop_, std::move(options));
    if (opened) {
      disk_ = std::move(*opened);
      env_.emplace(Env{scheduler_, loop_, network_, *disk_, random_, trace_, default_tuning(), workers_});
    } else {
      if (opened.error().code != ErrorCode::kUnsupported) FAIL(opened.error().message);
      unavailable_ = opened.error().message;
    }
  }

  const char* unavailable() const { return disk_ ? nullptr : unavailable_.c_str(); }
  Env& here() { return *env_; }
  Env& there() { return *env_; }
  std::string there_host() const { return "127.0.0.1"; }
  void lose_packets(uint16_t port, bool lose) { filter_sockets(port, lose); }
  template <class F>
  void run(F&& fn) {
    scheduler_.run(loop_, nullptr, std::forward<F>(fn));
  }

  net::EventLoop& loop() { return loop_; }
  const std::string& root() const { return directory_.path(); }

 private:
  TemporaryDirectory directory_;
  fiber::Scheduler scheduler_;
  net::EventLoop loop_{scheduler_};
  net::TcpNetwork network_{loop_, kCarriers};
  net::ThreadWorkers workers_{loop_, 3};
  net::SystemRandom random_;
  net::StderrTrace trace_{loop_, env::Level::kWarn};
  std::unique_ptr<env::Disk> disk_;
  std::string unavailable_;
  std::optional<Env> env_;
};

}  // namespace mneme::contract
