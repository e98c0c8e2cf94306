#include "sim/store/audit/transcript.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <ranges>

#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kBuiltInTranscripts =
#include <transcripts.inc>  // transcripts/*.txt as one string literal; see CMakeLists.txt
    ;
constexpr std::string_view kRaw = "raw ";
constexpr std::string_view kSexp = "sexp ";
constexpr std::string_view kCapture = ":=&";

std::vector<std::string_view> split_at(std::string_view text, std::string_view separator) {
  std::vector<std::string_view> parts;
  for (const auto part : std::views::split(text, separator)) parts.emplace_back(part.begin(), part.end());
  return parts;
}

uint64_t leading_number(std::string_view text, int base = 10) {
  uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number, base);
  return number;
}

std::string escaped(std::string_view bytes, std::string_view also = {}) {
  std::string text;
  for (const char c : bytes) {
    if (c == '\r' || c == '\n')
      text += c == '\r' ? "\\r" : "\\n";
    else if (c < ' ' || c > '~' || also.contains(c))
      text += fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
    else
      text += c;
  }
  return text;
}

std::string unescaped(std::string_view text) {
  std::string bytes;
  for (size_t length; !text.empty(); text.remove_prefix(length)) {
    if (text.starts_with("\\x")) {
      length = 4;
      bytes += static_cast<char>(leading_number(text.substr(2, 2), 16));
    } else if (text[0] == '\\') {
      length = 2;
      bytes += text[1] == 'r' ? '\r' : text[1] == 'n' ? '\n' : text[1];
    } else if (text[0] == '<') {
      length = text.find('>') + 1;
      CHECK(length >= 4);  // at least <1x>
      bytes.append(leading_number(text.substr(1)), text[length - 2]);
    } else {
      length = 1;
      bytes += text[0];
    }
  }
  return bytes;
}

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

class Player {
 public:
  Player(RespConnection& connection, const PlayOptions& options) : connection_(connection), options_(options) {}

  Result<uint64_t> play(std::span<const Transcript::Line> lines) {
    while (!lines.empty()) {
      size_t count = 1;
      while (count < std::min(options_.pipeline, lines.size()) && lines[count - 1].reply != kCapture) ++count;
      std::string out;
      for (const Transcript::Line& line : lines.first(count)) put_request(out, filled_in(line.request));
      if (!out.empty()) TRY(connection_.send(out));
      for (const Transcript::Line& line : lines.first(count)) TRY(check(line));
      lines = lines.subspan(count);
    }
    return number_;
  }

 private:
  std::string filled_in(std::string_view text) const {
    std::string out;
    for (const char c : text) {
      switch (c) {
        case '~': out += "{" + options_.tag + "}"; break;
        case '%': out += options_.tag + ":"; break;
        case '&': out += std::to_string(number_); break;
        default: out += c;
      }
    }
    return out;
  }

  void put_request(std::string& out, std::string_view request) {
    if (request.starts_with(kRaw)) {
      out += unescaped(request.substr(kRaw.size()));
    } else if (request.starts_with(kSexp)) {
      speaks_sexp_ = true;
      const std::string body = unescaped(request.substr(kSexp.size()));
      for (const int shift : {24, 16, 8, 0}) out += static_cast<char>(body.size() >> shift);
      out += body;
    } else if (!request.empty()) {
      std::vector<std::string> words;
      for (const std::string_view word : split_at(request, " ")) words.push_back(word == "''" ? "" : unescaped(word));
      if (!options_.as_inline || request.contains('<'))  // repeated bytes may exceed the bound of a line
        return protocol::put_command(out, std::vector<std::string_view>(words.begin(), words.end()));
      out += words[0];
      for (const std::string& word : std::span(words).subspan(1)) out += " \"" + escaped(word, "\"\\") + '"';
      out += "\r\n";
    }
  }

  Result<std::string> receive() {
    if (speaks_sexp_) return connection_.receive_frame();
    return transcribed(TRY(protocol::parse_reply(TRY(connection_.receive()))));
  }

  Result<void> check(const Transcript::Line& line) {
    if (!line.request.empty()) request_ = line.request;
    if (line.reply.empty()) return {};
    const Result<std::string> reply = receive();
    if (!reply && reply.error().code == ErrorCode::kClosed && line.reply == "closed") return {};
    if (reply && line.reply == kCapture && reply->starts_with(':')) {
      number_ = leading_number(reply->substr(1));
      return {};
    }
    const std::string pattern = line.reply == kCapture ? "an integer" : filled_in(line.reply);
    if (reply && reply_matches(pattern, *reply)) return {};
    const ErrorCode code = !reply                           ? reply.error().code
                           : may_follow_from_faults(*reply) ? ErrorCode::kUnavailable
                                                            : ErrorCode::kCorrupt;
    return fail(code, fmt::format("{:.100} got {:.200} instead of {:.200}", filled_in(request_),
                                  reply ? *reply : "no reply (" + reply.error().message + ")", pattern));
  }

  RespConnection& connection_;
  const PlayOptions& options_;
  std::string_view request_;  // whose reply is checked
  uint64_t number_ = 0;       // for &
  bool speaks_sexp_ = false;
};

}  // namespace

Transcript transcript_of(std::string_view lines) {
  constexpr std::string_view kArrow = " -> ";
  Transcript transcript;
  for (const std::string_view line : split_at(lines, "\n")) {
    if (line.empty() || line.starts_with('#')) continue;
    const size_t arrow = line.find(kArrow);
    transcript.lines.push_back({std::string(line.substr(0, arrow)),
                                arrow == line.npos ? "" : std::string(line.substr(arrow + kArrow.size()))});
  }
  return transcript;
}

std::span<const Transcript> built_in_transcripts() {
  static const std::vector<Transcript> kAll = [] {
    std::vector<Transcript> all;
    const std::vector<std::string_view> sections = split_at(kBuiltInTranscripts, "\n== ");
    for (const std::string_view section : std::span(sections).subspan(1)) {
      const std::string_view heading = section.substr(0, section.find('\n'));
      all.push_back(transcript_of(section.substr(heading.size())));
      all.back().name = heading.substr(0, heading.find(" ["));
      all.back().alone = heading.contains("[alone]");
      all.back().last = heading.contains("[last]");
    }
    return all;
  }();
  return kAll;
}

bool reply_matches(std::string_view pattern, std::string_view reply) {
  return std::ranges::any_of(split_at(pattern, " | "),
                             [&](std::string_view one) { return matches_alternative(one, reply); });
}

Result<uint64_t> play(RespConnection& connection, const Transcript& transcript, const PlayOptions& options) {
  return Player(connection, options).play(transcript.lines);
}

}  // namespace mneme::sim
