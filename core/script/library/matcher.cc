#include "core/script/library/matcher.h"

#include "core/base/text.h"

namespace mneme::script {

namespace {

bool is_between(char byte, char low, char high) {
  return static_cast<uint8_t>(byte) >= static_cast<uint8_t>(low) &&
         static_cast<uint8_t>(byte) <= static_cast<uint8_t>(high);
}

// `name` is the character behind a %.
bool is_in_class(char byte, char name) {
  const bool is_letter = is_between(to_lower(byte), 'a', 'z');
  const bool wanted = name == to_lower(name);
  switch (to_lower(name)) {
    case 'a': return wanted == is_letter;
    case 'c': return wanted == (is_between(byte, 0, 31) || byte == 127);
    case 'd': return wanted == is_digit(byte);
    case 'l': return wanted == is_between(byte, 'a', 'z');
    case 'p': return wanted == (is_between(byte, '!', '~') && !is_letter && !is_digit(byte));
    case 's': return wanted == (byte == ' ' || is_between(byte, '\t', '\r'));
    case 'u': return wanted == is_between(byte, 'A', 'Z');
    case 'w': return wanted == (is_letter || is_digit(byte));
    case 'x': return wanted == (hex_value(byte) >= 0);
    case 'z': return wanted == (byte == 0);
    default: return byte == name;
  }
}

// `set` includes its brackets.
bool is_in_set(char byte, std::string_view set) {
  const bool wanted = set[1] != '^';
  for (set.remove_prefix(wanted ? 1 : 2); set.size() > 1;) {
    const bool is_class = set[0] == '%';
    const size_t size = is_class ? 2 : set.size() > 3 && set[1] == '-' ? 3 : 1;
    if (is_class ? is_in_class(byte, set[1]) : is_between(byte, set[0], set[size - 1])) return wanted;
    set.remove_prefix(size);
  }
  return !wanted;
}

}  // namespace

bool Matcher::search(size_t from, bool is_anchored) {
  for (begin_ = from; begin_ <= subject_.size(); ++begin_) {
    count_ = 0;
    if (match(begin_, pattern_, 0)) return true;
    if (is_anchored) break;
  }
  return false;
}

std::string_view Matcher::take_item(std::string_view& rest) const {
  size_t last = 0;
  if (rest[0] == '%') {
    if (++last == rest.size()) fail(lua_, "malformed pattern (ends with '%%')");
  } else if (rest[0] == '[') {
    const size_t first = rest.starts_with("[^") ? 2 : 1;  // a ] here is a member
    for (last = first; last < rest.size() && (last == first || rest[last] != ']');) last += rest[last] == '%' ? 2 : 1;
    if (last >= rest.size()) fail(lua_, "malformed pattern (missing ']')");
  }
  const std::string_view item = rest.substr(0, last + 1);
  rest.remove_prefix(item.size());
  return item;
}

bool Matcher::accepts(std::string_view item, size_t at) const {
  charge(cost::of_scanning(item.size()));
  if (at == subject_.size()) return false;
  if (item.size() == 1) return item[0] == '.' || item[0] == subject_[at];
  return item[0] == '%' ? is_in_class(subject_[at], item[1]) : is_in_set(subject_[at], item);
}

bool Matcher::match(size_t at, std::string_view rest, int depth) {
  if (depth > kMaxNesting) fail(lua_, "pattern too complex");
  charge(1);
  while (!rest.empty()) {
    if (rest[0] == '(') return open_capture(at, rest.substr(1), depth + 1);
    if (rest[0] == ')') return close_capture(at, rest.substr(1), depth + 1);
    const char escaped = rest.size() > 1 && rest[0] == '%' ? rest[1] : '\0';
    bool matches = false;
    if (rest == "$") {
      matches = at == subject_.size();
      rest = {};
    } else if (escaped == 'b') {
      matches = take_balanced(at, rest);
    } else if (escaped == 'f') {
      matches = take_frontier(at, rest);
    } else if (is_digit(escaped)) {
      matches = take_reference(at, rest);
    } else {
      const std::string_view item = take_item(rest);
      const char next = rest.empty() ? '\0' : rest[0];
      if (next == '*' || next == '+' || next == '-' || next == '?')
        return repeat(at, item, next, rest.substr(1), depth + 1);
      matches = accepts(item, at++);
    }
    if (!matches) return false;
  }
  end_ = at;
  return true;
}

bool Matcher::repeat(size_t at, std::string_view item, char quantifier, std::string_view rest, int depth) {
  if (quantifier == '-') {
    charge(cost::of_scanning(item.size()));
    while (!match(at, rest, depth)) {
      if (!accepts(item, at++)) return false;
    }
    return true;
  }
  const size_t min_count = quantifier == '+' ? 1 : 0;
  const size_t max_count = quantifier == '?' ? 1 : SIZE_MAX;
  size_t available = 0;
  while (available < max_count && accepts(item, at + available)) ++available;
  for (size_t taken = available + 1; taken-- > min_count;) {
    if (match(at + taken, rest, depth)) return true;
  }
  return false;
}

bool Matcher::open_capture(size_t at, std::string_view rest, int depth) {
  if (count_ == LUA_MAXCAPTURES) fail(lua_, "too many captures");
  const bool is_position = rest.starts_with(')');
  captures_[count_++] = {at, is_position ? kPosition : kOpen};
  if (match(at, rest.substr(is_position ? 1 : 0), depth)) return true;
  --count_;
  return false;
}

bool Matcher::close_capture(size_t at, std::string_view rest, int depth) {
  for (int i = count_; i-- > 0;) {
    Capture& capture = captures_[i];
    if (capture.size != kOpen) continue;
    capture.size = at - capture.begin;
    if (match(at, rest, depth)) return true;
    capture.size = kOpen;
    return false;
  }
  fail(lua_, "invalid pattern capture");
}

bool Matcher::take_balanced(size_t& at, std::string_view& rest) const {
  if (rest.size() < 4) fail(lua_, "unbalanced pattern");
  const char opening = rest[2];
  const char closing = rest[3];
  rest.remove_prefix(4);
  if (!subject_.substr(at).starts_with(opening)) return false;
  const size_t from = at++;
  int unclosed = 1;
  for (; unclosed > 0 && at < subject_.size(); ++at) unclosed += subject_[at] == closing ? -1 : subject_[at] == opening;
  charge(cost::of_scanning(at - from));
  return unclosed == 0;
}

bool Matcher::take_frontier(size_t at, std::string_view& rest) const {
  rest.remove_prefix(2);
  if (!rest.starts_with('[')) fail(lua_, "missing '[' after '%%f' in pattern");
  const std::string_view set = take_item(rest);
  charge(set.size());
  return !is_in_set(at > 0 ? subject_[at - 1] : '\0', set) &&
         is_in_set(at < subject_.size() ? subject_[at] : '\0', set);
}

bool Matcher::take_reference(size_t& at, std::string_view& rest) const {
  const int index = rest[1] - '1';
  rest.remove_prefix(2);
  if (index < 0 || index >= count_ || captures_[index].size == kOpen) fail(lua_, "invalid capture index");
  const auto [begin, size] = captures_[index];
  if (size > subject_.size() - at) return false;
  charge(1 + cost::of_copying(size));
  at += size;
  return subject_.substr(at - size, size) == subject_.substr(begin, size);
}

void Matcher::push_capture(int index) const {
  if (index == 0 && count_ == 0) return push_text(lua_, matched());
  if (index >= count_) fail(lua_, "invalid capture index");
  const auto [begin, size] = captures_[index];
  if (size == kOpen) fail(lua_, "unfinished capture");
  if (size == kPosition) return push_size(lua_, begin + 1);
  push_text(lua_, subject_.substr(begin, size));
}

int Matcher::push_captures() const {
  const int count = std::max(count_, 1);
  luaL_checkstack(lua_, count, "too many captures");
  for (int i = 0; i < count; ++i) push_capture(i);
  return count;
}

}  // namespace mneme::script
