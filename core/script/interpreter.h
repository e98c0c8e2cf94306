// Runs the Lua scripts of EVAL and the functions of FCALL, with the libraries, conversions and error texts of Redis.
//
//   if (auto traits = interpreter.compile(sha, source, out)) ending = interpreter.run({sha, source, ...}, host, out);
//
// Every replica runs a script itself. So the commands, the reply and the ending of a run depend only on the invocation
// and on the host's replies, never on earlier runs or on the cache of compiled scripts. See docs/reference/SCRIPTS.md.
//
// Scripts run on a stack of their own, so they need little of the caller's. The host is called on the caller's stack.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/script/vm/costs.h"

namespace mneme::script {

// Each function may suspend, and may throw. The script then ends as if it were abandoned, and run() throws.
class Host {
 public:
  virtual ~Host() = default;
  // Executes redis.call(args) and appends one canonical reply, which may be an error. `args` is not empty. Returns
  // false to abandon the script at once; pcall cannot catch that.
  virtual bool call(std::span<const std::string_view> args, std::string& reply) = 0;

  // For redis.acl_check_cmd(args). kAbandon: as if call() had returned false.
  enum class Permission : uint8_t { kGranted, kDenied, kInvalidCommand, kAbandon };
  virtual Permission check(std::span<const std::string_view> /*args*/) { return Permission::kGranted; }
  // Called several times in each millisecond of a script, and at its end, with the work (vm/costs.h) since the last
  // call. Returns false to abandon the script.
  virtual bool spend(uint64_t /*work*/) { return true; }
};

// Selects the behaviour of Lua's libraries. Log entries of cluster version 3 must replay as they ran, down to the
// addresses of Lua's tables.
enum class Dialect : uint8_t {
  kRedis70,
  kValkey,  // has the global `server` and functions, and prints numbers with the fewest digits
};

// A function that a library has registered.
struct Function {
  static constexpr std::array<std::string_view, 5> kFlagNames{"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                                              "allow-cross-slot-keys"};
  static constexpr uint8_t kNoWrites = 1;
  static constexpr uint8_t kAllowsOom = 2;

  std::string name;
  std::optional<std::string> description;
  uint8_t flags = 0;  // one bit for each of kFlagNames
};

// The limits of one run. The defaults are the lowest limits, and apply to all log entries before cluster version 5.
struct RunLimits {
  size_t heap_bytes = kHeapBytes;  // Must be below 2 GiB.
  size_t result_bytes = kMaxResultBytes;
  // If true, the Interpreter's work budget starts anew after each command, so it ends only loops that call no command.
  bool renews_work = false;
  // If true, the host charges for the bytes of a command's arguments, and Lua only for copying them. Otherwise the work
  // budget of a run would not cover the longest allowed argument.
  bool host_prices_arguments = false;
};

struct Invocation {
  std::string_view sha;  // sha1_hex(source)
  std::string_view source;
  std::span<const std::string_view> keys;
  std::span<const std::string_view> arguments;
  uint64_t seed = 0;  // The seed of math.random.
  Dialect dialect = Dialect::kRedis70;
  // If set, `source` is a library, and its function at this position is called. `sha` must then differ from that of a
  // script with the same text.
  std::optional<size_t> function;
  RunLimits limits = {};
};

enum class Ending : uint8_t {
  kReturned,    // The script returned or raised an error. Its effects stay in both cases, as in Redis.
  kOverBudget,  // The reply is an error, and the caller undoes the effects.
  kAbandoned,   // The host abandoned the script. There is no reply.
};

// What a first line such as `#!lua flags=no-writes` declares.
struct Traits {
  bool no_writes = false;
  bool has_shebang = false;
  bool allows_oom = false;
};

// What a script costs before it runs. Only `was_cached` differs between replicas.
struct Compilation {
  uint64_t work = 0;
  size_t image_bytes = 0;  // The size of the heap image, which each run copies. 0 if the script is invalid.
  bool was_cached = false;
};

// One per node, shared by all its shards. Takes no memory until the first script. While a script is suspended, others
// run in a second heap.
class Interpreter {
 public:
  // The work budget of one run, in units of about one Lua instruction (vm/costs.h).
  static constexpr uint64_t kDefaultWork = 100'000'000;

  Interpreter();
  explicit Interpreter(uint64_t work);  // all replicas must have the same budget
  Interpreter(uint64_t work, size_t cache_bytes);
  ~Interpreter();

  // Returns nullopt and appends an error reply if `source` is not a valid script. Cheap for a script in the cache.
  std::optional<Traits> compile(std::string_view sha, std::string_view source, std::string& error_reply,
                                Dialect dialect = Dialect::kRedis70);
  // Like compile(), for a library. Runs the library's code, and returns the functions that it registers, or null. The
  // result is valid until the next call of the interpreter.
  const std::vector<Function>* compile_library(std::string_view sha, std::string_view source, std::string& error_reply);
  // Compiles the script if necessary, runs it, and appends one canonical reply.
  Ending run(const Invocation& invocation, Host& host, std::string& out);

  const Compilation& last_compilation() const { return last_compilation_; }
  void forget_compiled();       // Empties the cache of compiled scripts.
  size_t cached_bytes() const;  // The size of that cache.

 private:
  class Engine;
  Engine& engine(Dialect dialect);

  uint64_t work_;
  size_t cache_bytes_;
  size_t heap_capacity_ = kHeapBytes;  // The largest heap that any run has been allowed.
  Compilation last_compilation_;
  std::unique_ptr<Engine> engine_;
};

// 40 digits in lower case.
std::string sha1_hex(std::string_view bytes);

}  // namespace mneme::script
