// For LD_PRELOAD: adds the bytes of all calls of memcpy() and memmove() to a u64 in the file COPY_COUNTER.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>

namespace {

std::atomic<uint64_t> uncounted;
std::atomic<uint64_t>* counted = &uncounted;

[[gnu::constructor]] void map_counter() {
  const char* path = std::getenv("COPY_COUNTER");
  const int file = path != nullptr ? ::open(path, O_RDWR | O_CLOEXEC) : -1;
  if (file < 0) std::abort();
  counted = static_cast<std::atomic<uint64_t>*>(::mmap(nullptr, sizeof *counted, PROT_WRITE, MAP_SHARED, file, 0));
}

void* copy(void* to, const void* from, size_t bytes) {
  static const auto of_libc = reinterpret_cast<decltype(&copy)>(::dlsym(RTLD_NEXT, "memmove"));
  counted->fetch_add(bytes, std::memory_order_relaxed);
  return of_libc(to, from, bytes);
}

}  // namespace

extern "C" void* memcpy(void* to, const void* from, size_t bytes) noexcept { return copy(to, from, bytes); }
extern "C" void* memmove(void* to, const void* from, size_t bytes) noexcept { return copy(to, from, bytes); }
