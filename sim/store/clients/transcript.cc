#include "sim/store/clients/transcript.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <optional>

#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"
#include "sim/store/model/words.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kRaw = "raw ";
constexpr std::string_view kSexp = "sexp ";
constexpr std::string_view kLua = "lua ";
constexpr std::string_view kUntil = "until ";
constexpr std::string_view kSleep = "sleep ";
constexpr std::string_view kDoStep = "do ";
constexpr std::string_view kHangUp = "close";
constexpr std::string_view kCaptureNumber = ":=&";
constexpr std::string_view kCaptureString = "'=&'";
// Below the smallest send window. A longer pipeline could wait for a node that waits until its replies are read.
constexpr size_t kMaxPipelineBytes = 3000;
constexpr size_t kMaxInlineRequestBytes = 8000;  // escapes may make a line four times as long
constexpr Duration kLongestPollPause = 5s;

std::string unescaped(std::string_view text) {
  std::string bytes;
  for (size_t length; !text.empty(); text.remove_prefix(length)) {
    if (text.starts_with("\\x")) {
      length = 4;
      bytes += static_cast<char>(leading_number(text.substr(2, 2), 16));
    } else if (text[0] == '\\') {
      length = 2;
      bytes += text[1] == 'r' ? '\r' : text[1] == 'n' ? '\n' : text[1];
    } else {
      length = 1;
      bytes += text[0];
    }
  }
  return bytes;
}

// The text for "100x" or "1..3:m#"; nothing if `inside` has neither form.
std::optional<std::string> repetition(std::string_view inside) {
  const size_t digits = std::min(inside.find_first_not_of("0123456789"), inside.size());
  if (digits == 0) return {};
  const uint64_t first = leading_number(inside);
  const std::string_view rest = inside.substr(digits);
  if (rest.size() == 1) return std::string(first, rest[0]);
  if (!rest.starts_with("..") || !rest.contains(':')) return {};
  const uint64_t last = leading_number(rest.substr(2));
  std::string text;
  for (uint64_t number = first;; first < last ? ++number : --number) {
    for (const char c : rest.substr(rest.find(':') + 1)) c == '#' ? text += std::to_string(number) : text += c;
    if (number == last) return text;
    text += ' ';
  }
}

// Expands from the right, so repetitions may be nested.
std::string with_repetitions(std::string text) {
  for (size_t open = text.rfind('<'); open != text.npos; open = open == 0 ? text.npos : text.rfind('<', open - 1)) {
    const size_t close = text.find('>', open);
    if (close == text.npos) continue;
    if (const auto repeated = repetition(std::string_view(text).substr(open + 1, close - open - 1)))
      text.replace(open, close - open + 1, *repeated);
  }
  return text;
}

// A pattern writes the characters that filled_in() replaces as \xHH.
std::string with_literals(std::string pattern) {
  for (const std::string_view code : {"\\x25", "\\x26", "\\x7e"})
    for (size_t at = pattern.find(code); at != pattern.npos; at = pattern.find(code, at))
      pattern.replace(at, code.size(), unescaped(code));
  return pattern;
}

bool matches_alternative(std::string_view pattern, std::string_view text) {
  auto same = [](char seen, char wanted) { return wanted == '?' || seen == wanted; };
  const std::vector<std::string_view> parts = split_at(pattern, "...");
  if (parts.size() <= 1) return std::ranges::equal(text, pattern, same);
  if (!std::ranges::equal(text.substr(0, parts[0].size()), parts[0], same)) return false;
  for (const std::string_view part : std::span(parts).first(parts.size() - 1)) {
    const auto found = std::ranges::search(text, part, same);
    if (found.size() != part.size()) return false;
    text = {found.end(), text.end()};
  }
  return text.size() >= parts.back().size() &&
         std::ranges::equal(text.substr(text.size() - parts.back().size()), parts.back(), same);
}

// A jump of the clocks may end a session. The S-expression protocol has no separate errors for trouble in the cluster.
bool may_follow_from_faults(std::string_view reply) {
  return is_temporary_error(reply) || reply.contains("OOM ") || reply.starts_with("-EXPIRED") ||
         reply.contains("(Unknown ") || reply.contains("(Error ");
}

std::string as_command(const std::string& request) {
  return request.starts_with(kLua) ? "EVAL " + escaped(request.substr(kLua.size()), "\\ '~%&<") + " 1 ~a" : request;
}

bool is_directive(const Transcript::Line& line) {
  return line.request.starts_with(kUntil) || line.request.starts_with(kSleep) || line.request.starts_with(kDoStep) ||
         line.request == kHangUp;
}

class Player {
 public:
  using Lines = std::span<const Transcript::Line>;

  Player(Env& env, const Connect& connect, const PlayOptions& options)
      : env_(env), connect_(connect), options_(options) {}

  Result<uint64_t> play(Lines lines, size_t pipeline) {
    while (!lines.empty()) {
      size_t count = 1;
      line_ = lines[0].number;
      if (is_directive(lines[0]))
        TRY(follow(lines[0]));
      else
        count = TRY(exchange(lines.first(std::min(pipeline, lines.size()))));
      lines = lines.subspan(count);
    }
    return leading_number(captured_);
  }

  size_t line() const { return line_; }  // the number of the last one that was begun

 private:
  struct Party {
    RespConnection connection;
    bool speaks_sexp = false;
    std::string request;  // whose reply is checked
  };

  Result<void> follow(const Transcript::Line& line) {
    if (line.request == kHangUp)
      parties_.erase(line.connection);
    else if (line.request.starts_with(kSleep))
      sleep_for(env_, std::chrono::milliseconds(leading_number(line.request.substr(kSleep.size()))));
    else if (line.request.starts_with(kDoStep))
      return options_.make_step(line.request.substr(kDoStep.size()) + (line.reply.empty() ? "" : " -> " + line.reply));
    else
      return poll({line.request.substr(kUntil.size()), line.reply, line.connection, line.number});
    return {};
  }

  Result<void> poll(const Transcript::Line& line) {
    for (Duration pause = 2ms;; pause *= 2) {
      const auto result = exchange({&line, 1});
      if (result) return {};
      // Nobody repeats a script, so its polls also outlast a start or an election.
      const bool may_pass = options_.make_step && result.error().code == ErrorCode::kUnavailable;
      if (result.error().code != ErrorCode::kCorrupt && !may_pass) return std::unexpected(result.error());
      if (pause > kLongestPollPause) return fail(ErrorCode::kTimeout, result.error().message);
      sleep_for(env_, pause);
    }
  }

  // Sends the first lines as one pipeline and checks their replies. Returns their number.
  Result<size_t> exchange(Lines lines) {
    const size_t number = lines[0].connection;
    if (!parties_.contains(number)) parties_.emplace(number, Party{TRY(connect_(number))});
    Party& party = parties_.at(number);
    std::string out;
    size_t count = 0;
    for (const Transcript::Line& line : lines) {
      if (line.connection != number || is_directive(line)) break;
      const std::string bytes = encoded(filled_in(as_command(line.request), "\\ '"));
      if (count > 0 && out.size() + bytes.size() > kMaxPipelineBytes) break;
      out += bytes;
      ++count;
      party.speaks_sexp |= line.request.starts_with(kSexp);
      if (line.reply == kCaptureNumber || line.reply == kCaptureString) break;
    }
    // A node may close the connection before it has read everything. The next reply shows whether that is right.
    if (const auto sent = send(party.connection, out); !sent && sent.error().code != ErrorCode::kClosed)
      return std::unexpected(sent.error());
    for (const Transcript::Line& line : lines.first(count)) TRY(check(party, line));
    return count;
  }

  Result<void> send(RespConnection& connection, std::string_view bytes) {
    if (bytes.empty()) return {};
    const size_t first = options_.cut % bytes.size();
    if (first != 0) {
      TRY(connection.send(bytes.substr(0, first)));
      sleep_for(env_, 1ms);
    }
    return connection.send(bytes.substr(first));
  }

  // `special`: further characters of the captured text that need an escape.
  std::string filled_in(std::string_view text, std::string_view special = {}) const {
    std::string out;
    for (const char c : with_repetitions(std::string(text))) {
      if (out.ends_with('\\') && (c == '~' || c == '%' || c == '&')) {
        out.back() = c;
        continue;
      }
      switch (c) {
        case '~': out += "{" + options_.tag + "}"; break;
        case '%': out += options_.tag + ":"; break;
        case '&': out += escaped(captured_, special); break;
        default: out += c;
      }
    }
    return out;
  }

  std::string encoded(std::string_view request) const {
    if (request.empty()) return {};
    if (request.starts_with(kRaw)) return unescaped(request.substr(kRaw.size()));
    std::string out;
    if (request.starts_with(kSexp)) {
      const std::string body = unescaped(request.substr(kSexp.size()));
      for (const int shift : {24, 16, 8, 0}) out += static_cast<char>(body.size() >> shift);
      return out + body;
    }
    Words words;
    for (const std::string_view word : split_at(request, " ")) words.push_back(word == "''" ? "" : unescaped(word));
    if (!options_.as_inline || request.size() > kMaxInlineRequestBytes) {
      protocol::put_command(out, std::vector<std::string_view>(words.begin(), words.end()));
      return out;
    }
    out = words[0];
    for (const std::string& word : std::span(words).subspan(1)) out += " \"" + escaped(word, "\"\\") + '"';
    return out + "\r\n";
  }

  Result<std::string> receive(Party& party, std::string_view pattern) {
    if (party.speaks_sexp) return party.connection.receive_frame();
    const protocol::Reply reply = TRY(protocol::parse_reply(TRY(party.connection.receive())));
    if (pattern == kCaptureNumber) captured_ = std::to_string(reply.integer);
    if (pattern == kCaptureString) captured_ = reply.text;
    return transcribed(reply);
  }

  Result<void> check(Party& party, const Transcript::Line& line) {
    line_ = line.number;
    if (!line.request.empty()) party.request = line.request;
    if (line.reply.empty()) return {};
    const Result<std::string> reply = receive(party, line.reply);
    if (fails_with(reply, ErrorCode::kClosed) && line.reply.ends_with("closed")) return {};
    const std::string pattern = line.reply == kCaptureNumber   ? ":..."
                                : line.reply == kCaptureString ? "'...'"
                                                               : with_literals(filled_in(line.reply));
    if (reply && (pattern == *reply || reply_matches(pattern, *reply))) return {};
    const ErrorCode code = !reply                           ? reply.error().code
                           : may_follow_from_faults(*reply) ? ErrorCode::kUnavailable
                                                            : ErrorCode::kCorrupt;
    return fail(code, fmt::format("{:.100} got {:.400} instead of {:.400}", filled_in(party.request),
                                  reply ? *reply : "no reply (" + reply.error().message + ")", pattern));
  }

  Env& env_;
  const Connect& connect_;
  const PlayOptions& options_;
  std::map<size_t, Party> parties_;  // the open connections, by number
  std::string captured_;             // for &
  size_t line_ = 0;
};

}  // namespace

std::string transcribed(const protocol::Reply& reply) {
  using enum protocol::Reply::Kind;
  switch (reply.kind) {
    case kSimple: return "+" + reply.text;
    case kError: return "-" + escaped(reply.text);
    case kInteger: return fmt::format(":{}", reply.integer);
    case kNull: return "nil";
    case kDouble: return "," + reply.text;
    case kArray:
    case kSet:
    case kPush:
    case kMap: break;
    default: return "'" + escaped(reply.text) + "'";
  }
  std::string elements;
  for (const protocol::Reply& element : reply.elements)
    (elements += elements.empty() ? "" : " ") += transcribed(element);
  if (reply.kind == kMap) return "{" + elements + "}";
  return (reply.kind == kSet ? "set[" : reply.kind == kPush ? "push[" : "[") + elements + "]";
}

Transcript transcript_of(std::string_view lines, size_t first) {
  constexpr std::string_view kArrow = " -> ";
  Transcript transcript;
  for (const std::string_view line : split_at(lines, "\n")) {
    const size_t number = first == 0 ? 0 : first++;
    if (line.empty() || line.starts_with('#')) continue;
    const size_t arrow = line.find(kArrow);
    std::string_view request = line.substr(0, arrow);
    size_t connection = 1;
    if (request.starts_with('@')) {
      connection = leading_number(request.substr(1));
      request.remove_prefix(std::min(request.find(' '), request.size() - 1) + 1);
    }
    transcript.lines.push_back({std::string(request),
                                arrow == line.npos ? "" : std::string(line.substr(arrow + kArrow.size())), connection,
                                number});
  }
  return transcript;
}

bool reply_matches(std::string_view pattern, std::string_view reply) {
  return std::ranges::any_of(split_at(pattern, " | "),
                             [&](std::string_view one) { return matches_alternative(one, reply); });
}

Result<uint64_t> play(Env& env, const Connect& connect, const Transcript& transcript, const PlayOptions& options) {
  Player player(env, connect, options);
  Result<uint64_t> played = player.play(transcript.lines, options.pipeline);
  if (!played && player.line() != 0) played.error().message.insert(0, fmt::format("line {}: ", player.line()));
  return played;
}

}  // namespace mneme::sim
