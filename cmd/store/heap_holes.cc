#include "cmd/store/heap_holes.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <mutex>
#include <new>
#include <span>
#include <utility>

#include "core/base/limits.h"

namespace mneme::cmd {

namespace {

// No function uses `new`.
class HeapHoles {
 public:
  static HeapHoles& of_process() {
    static HeapHoles holes;
    return holes;
  }
  bool has_limit() const { return statm_ >= 0; }

  // False: there was none.
  bool close_from(size_t least_bytes) {
    const std::scoped_lock lock(mutex_);
    const size_t before = count_;
    for (size_t bytes = kLargestHole; bytes >= least_bytes; bytes /= 2)
      while (count_ < kMostHoles && close_one(bytes + sizeof(Hole))) ++count_;
    return count_ > before;
  }

  // Each hole keeps a page that nothing can use, so small ones are closed last and reopened first.
  bool make_room() { return close_from(kLargeHole) || close_from(4 * page_) || close_from(2 * page_); }

  void review() {
    if (writable_bytes() > limit_ / 4 * 3) close_from(kLargeHole);
    const std::scoped_lock lock(mutex_);
    reopen(small_, limit_ / 16 * 13);
    reopen(large_, limit_ / 8 * 5);
  }

 private:
  static constexpr size_t kLargestHole = 2 * limits::kMiB;
  static constexpr size_t kLargeHole = 64 * limits::kKiB;
  static constexpr size_t kMostHoles = 20'000;  // each takes two of the 65,530 mappings that Linux allows by default

  // The beginning of a block of malloc().
  struct Hole {
    Hole* next;
    size_t bytes;
  };

  HeapHoles() {
    rlimit limit{};
    if (::getrlimit(RLIMIT_DATA, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return;
    limit_ = limit.rlim_cur;
    statm_ = ::open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  }

  // The sixth number of the file, in pages (proc(5)).
  size_t writable_bytes() const {
    char text[160] = {};
    if (::pread(statm_, text, sizeof text - 1, 0) <= 0) return 0;
    char* rest = text;
    size_t pages = 0;
    for (int field = 0; field < 6; ++field) pages = std::strtoull(rest, &rest, 10);
    return pages * page_;
  }

  std::span<char> inner_pages(Hole& hole) const {
    char* const begin = reinterpret_cast<char*>(&hole);
    const size_t skipped = sizeof hole + (page_ - reinterpret_cast<uintptr_t>(&hole + 1) % page_) % page_;
    return {begin + skipped, (hole.bytes - skipped) / page_ * page_};
  }

  bool protect(Hole& hole, int protection) const {
    const std::span<char> pages = inner_pages(hole);
    return ::mprotect(pages.data(), pages.size(), protection) == 0;
  }

  bool close_one(size_t bytes) {
    const size_t before = writable_bytes();
    auto* hole = static_cast<Hole*>(std::malloc(bytes));
    if (hole == nullptr) return false;
    Hole*& closed = bytes < kLargeHole ? small_ : large_;
    *hole = {closed, bytes};
    const bool is_new_memory = writable_bytes() > before;
    if (is_new_memory || !protect(*hole, PROT_NONE)) {
      std::free(hole);
      return false;
    }
    const std::span<char> pages = inner_pages(*hole);
    ::madvise(pages.data(), pages.size(), MADV_DONTNEED);
    closed = hole;
    return true;
  }

  void reopen(Hole*& closed, size_t most_writable) {
    for (; closed != nullptr && writable_bytes() < most_writable && protect(*closed, PROT_READ | PROT_WRITE); --count_)
      std::free(std::exchange(closed, closed->next));
  }

  const size_t page_ = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  size_t limit_ = 0;
  int statm_ = -1;
  std::mutex mutex_;       // `new` may fail in any thread
  Hole* small_ = nullptr;  // lists of the closed holes
  Hole* large_ = nullptr;
  size_t count_ = 0;
};

}  // namespace

void watch_heap_holes() {
  if (!HeapHoles::of_process().has_limit()) return;
  std::set_new_handler([] {
    if (!HeapHoles::of_process().make_room()) throw std::bad_alloc();
  });
}

void review_heap_holes() {
  if (HeapHoles& holes = HeapHoles::of_process(); holes.has_limit()) holes.review();
}

}  // namespace mneme::cmd
