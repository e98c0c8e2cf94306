// For commands with many ways to fail: the function returns its error, and replying<> makes the reply of it.
//
//   Result<void> get_bit(Args args, Reading& reading, std::string& out) {
//     const int64_t offset = TRY(checked_integer(args[2]));
//     if (offset < 0) return rejected("ERR bit offset is not an integer or out of range");
//     ...
//   {"getbit", 3, kReadFast, 1, 1, 1, "bitmap", "2.2.0", "Returns one bit", replying<get_bit>},
//
// An error replaces all that the function has appended, but undoes no write.
#pragma once

#include "core/base/error.h"
#include "core/kv/replies/errors.h"
#include "core/kv/table/reading.h"

namespace mneme::kv {

// `text` is the whole error, with its prefix. Words of the client in it must pass through quoted_word().
[[nodiscard]] std::unexpected<Error> rejected(std::string_view text);
[[nodiscard]] std::string quoted_word(std::string_view word);
// Like rejected(), for an error that is already encoded as a reply.
[[nodiscard]] std::unexpected<Error> rejected_as(std::string_view reply);
// For a sub-command with wrong options. `container` is in upper case.
[[nodiscard]] std::unexpected<Error> rejected_subcommand(std::string_view container, Args args);

// Whether args[at] is the option `name`, and at least `values` words follow.
[[nodiscard]] inline bool has_option(Args args, size_t at, std::string_view name, size_t values = 0) {
  return at + values < args.size() && equals_ignoring_case(args[at], name);
}
[[nodiscard]] Result<int64_t> checked_integer(std::string_view text, std::string_view error = kNotAnInteger);
// Passes on the result of find(), unless the key has another type than string.
[[nodiscard]] Result<std::optional<Value>> checked_string(const std::optional<Value>& found);
// For loops that may append far more than a reply can have.
[[nodiscard]] Result<void> check_reply_size(const std::string& out, ReplyBound bound);

// Bounds the work (core/kv/costs/work.h) of a command that may read the same keys again and again.
class WorkLimit {
 public:
  explicit WorkLimit(Store& store) : store_(store), before_(store.meter.priced()) {}
  [[nodiscard]] Result<void> spend(uint64_t work);

 private:
  Store& store_;
  uint64_t before_;
};

inline void put_number(std::string& out, uint64_t number) { protocol::put_integer(out, static_cast<int64_t>(number)); }
// Inserts the header of an aggregate whose size is known only after its elements, which start at `begin`. `put` is a
// function such as put_array.
void insert_header(std::string& out, size_t begin, void (*put)(std::string&, size_t), size_t size);

// `Source` is Reading or Store.
template <auto function, class Source>
void reply_with(Args args, Source& source, std::string& out) {
  const ReplyBound bound(source, out);
  if (const Result<void> result = function(args, source, out); !result) {
    out.resize(bound.begin);
    protocol::put_error(out, result.error().message);
  }
  too_long(out, bound);
}

template <auto function>
inline constexpr auto replying =
    reply_with<function,
               std::conditional_t<std::is_invocable_v<decltype(function), Args, Store&, std::string&>, Store, Reading>>;

// The sub-command HELP: lists the sub-commands of args[0] with the summaries of their rows.
void list_subcommands(node::Server& server, node::Client& client, Args args, std::string& out);
void put_subcommands(std::string& out, const CommandTable& table, std::string_view container);

}  // namespace mneme::kv
