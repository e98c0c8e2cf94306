// The options of a node. One row in options.cc says all about an option:
//
//   {.flag = "--max-clients",
//    .value = Number<uint64_t>{&Config::max_clients, 1, 1'000'000},
//    .help = "limit of client connections",
//    .setting = {"maxclients", get, set}},
//
// From a row, cmd/store/node_flags.cc makes the flag, the key max-clients of a configuration file, the variable
// MNEME_MAX_CLIENTS, and the entry of --help, from which the man pages are made. commands.cc makes the parameter of
// CONFIG. The default is the initial value of the field.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/cluster/config.h"

namespace mneme::node {

struct LiveSettings;

// The default of --max-memory, in percent of the machine's memory. The rest is for the operating system's cache of the
// sorted files, and for other programs.
inline constexpr size_t kDefaultMemoryPercent = 45;

// The arguments of all flags. An option of the node itself is normally a field of `config`.
struct NodeFlags {
  Config config{.segment_bytes = 16 * limits::kMiB};  // a start reads a whole segment into memory

  // These depend on each other or on the machine, so cmd/store/node.cc completes `config` with them. 0 or empty means
  // that the flag was not given.
  uint64_t id = 0;
  std::string listen = "127.0.0.1:6399";
  std::string advertise;
  std::string sentinel;
  std::vector<std::string> cluster;
  std::vector<std::string> join;
  std::vector<std::string> founders;
  std::string secret_file;
  uint32_t shards = 0;
  uint32_t copies = 0;  // the replication factor
  std::vector<std::string> together;
  std::string lost_after = "5m";
  uint32_t max_drift_ppm = 0;
  std::string max_memory;
  std::string password_file;

  // Options of the process that runs the node.
  std::string data = "./mneme-data";
  std::string admin;  // empty: no HTTP port
  std::vector<std::string> admin_names;
  std::string io = "adaptive";
  uint32_t threads = 0;
  std::string log = "info";
  std::string log_format = "text";
  std::vector<std::string> log_probes;
  Duration slow_turns{0};                // 0: do not measure
  std::string unix_socket_mode = "600";  // octal
  bool no_auth = false;
  std::string tls_certificate;
  std::string tls_key;
  std::string tls_authority;
  bool tls_client_certs = false;
  std::string tls_mode = "require";

  bool uses_tls() const { return !tls_certificate.empty(); }
};

namespace options {

// A member of NodeFlags or of its Config.
template <class T>
class Field {
 public:
  constexpr Field(T Config::* member) : of_config_(member) {}
  constexpr Field(T NodeFlags::* member) : of_flags_(member) {}
  T& in(NodeFlags& flags) const { return of_config_ ? flags.config.*of_config_ : flags.*of_flags_; }

 private:
  T Config::* of_config_ = nullptr;
  T NodeFlags::* of_flags_ = nullptr;
};

// The kinds of arguments. Bounds are inclusive.
struct Text {
  Field<std::string> field;
  std::string_view type = "TEXT";  // The name of the argument in --help.
};
struct Folder {
  Field<std::string> field;
};
struct List {
  Field<std::vector<std::string>> field;
};
struct Choice {
  Field<std::string> field;
  std::vector<std::string_view> words;
};
// A choice of two words.
struct Either {
  Field<bool> field;
  std::string_view if_false;
  std::string_view if_true;
};
// A flag without an argument.
struct Switch {
  Field<bool> field;
  bool if_given = true;
};
// A default below `lowest` means "not given", and --help does not show it.
template <class T>
struct Number {
  Field<T> field;
  T lowest;
  T highest;
};
// A duration; a number without a unit counts milliseconds.
struct Milliseconds {
  Field<Duration> field;
  int lowest;
  int highest;
};
// In bytes.
struct Size {
  Field<uint64_t> field;
  uint64_t bare_unit;  // The bytes that a number without a unit counts.
  uint64_t lowest;
  uint64_t highest;
  uint64_t step = 1;  // The size is rounded up to a multiple of this.
};

// A parameter of CONFIG.
struct Setting {
  std::string_view name;  // in lower case; empty: CONFIG does not know the option
  std::string (*get)(const Server& server) = nullptr;
  // Puts the value into `next`, or returns why it is invalid. If null, CONFIG SET accepts only the current value.
  std::optional<std::string> (*set)(std::string_view value, LiveSettings& next) = nullptr;
};

struct Row {
  std::string_view flag;  // empty: the row has only a setting
  std::variant<std::monostate, Text, Folder, List, Choice, Either, Switch, Number<uint32_t>, Number<uint64_t>,
               Milliseconds, Size>
      value;
  std::string_view help;
  // Checks a rule that `value` cannot express. Returns an error message that continues the flag's name: "must be ...".
  std::optional<std::string> (*check)(const Config& config) = nullptr;
  Setting setting;
};

// Returns all rows. --help sorts them into groups.
[[nodiscard]] std::span<const Row> rows();

}  // namespace options

}  // namespace mneme::node
