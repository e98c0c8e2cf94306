// Matches the patterns of the Lua 5.1 manual, section 5.4.1. Unlike Lua's own matcher, Matcher pays for every step and
// bounds its recursion. A malformed part of a pattern raises its error only when the match reaches that part.
#pragma once

#include <array>
#include <string_view>

#include "core/script/library/support.h"

namespace mneme::script {

class Matcher {
 public:
  // `pattern` has no anchor ^ and no byte 0.
  Matcher(lua_State* lua, std::string_view subject, std::string_view pattern)
      : lua_(lua), subject_(subject), pattern_(pattern) {}

  // Looks for the first match that begins at `from` or, unless anchored, behind it.
  bool search(size_t from, bool is_anchored);

  // After a successful search:
  size_t begin() const { return begin_; }
  size_t end() const { return end_; }
  std::string_view matched() const { return subject_.substr(begin_, end_ - begin_); }
  bool has_captures() const { return count_ > 0; }
  // In a pattern without captures, the whole match counts as the only one.
  void push_capture(int index) const;
  int push_captures() const;

 private:
  static constexpr size_t kOpen = SIZE_MAX;
  static constexpr size_t kPosition = SIZE_MAX - 1;
  struct Capture {
    size_t begin;
    size_t size;  // The length, or kOpen while the capture is unfinished, or kPosition for ().
  };

  // These match all of `rest`, the remaining pattern, at the offset `at` of the subject.
  bool match(size_t at, std::string_view rest, int depth);
  bool open_capture(size_t at, std::string_view rest, int depth);
  bool close_capture(size_t at, std::string_view rest, int depth);
  bool repeat(size_t at, std::string_view item, char quantifier, std::string_view rest, int depth);
  // These match one element at the front of `rest`, and advance both arguments.
  bool take_balanced(size_t& at, std::string_view& rest) const;
  bool take_frontier(size_t at, std::string_view& rest) const;
  bool take_reference(size_t& at, std::string_view& rest) const;
  // An item stands for one byte: x . %a [a-z]
  std::string_view take_item(std::string_view& rest) const;
  bool accepts(std::string_view item, size_t at) const;

  lua_State* lua_;
  std::string_view subject_, pattern_;
  size_t begin_ = 0, end_ = 0;
  int count_ = 0;
  std::array<Capture, LUA_MAXCAPTURES> captures_;
};

}  // namespace mneme::script
