#include "sim/guest/inspection/gdb/packets.h"

#include <fmt/format.h>

#include <utility>

#include "core/base/text.h"

namespace mneme::sim::guest::gdb {

namespace {

constexpr char kEscape = '}', kEscapedBits = 0x20, kCtrlC = 3;

// Takes the fields of a request from left to right, and remembers a mistake.
class Fields {
 public:
  explicit Fields(std::string_view text) : rest_(text) {}

  bool take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }
  template <class Number>
  Number number(std::string_view before = "") {
    is_good_ &= take(before) && !rest_.starts_with('-');
    const std::optional<Number> value = take_whole_number<Number>(rest_, 16);
    is_good_ &= value.has_value();
    return value.value_or(0);
  }
  int thread() { return take("-1") ? 0 : number<int>(); }
  std::string_view until(char end) {
    const std::string_view word = rest_.substr(0, rest_.find(end));
    rest_.remove_prefix(word.size());
    return word;
  }
  std::string hex_text() {
    std::string text;
    for (; rest_.size() >= 2 && hex_value(rest_[0]) >= 0 && hex_value(rest_[1]) >= 0; rest_.remove_prefix(2))
      text += static_cast<char>(hex_value(rest_[0]) << 4 | hex_value(rest_[1]));
    return text;
  }
  void refuse() { is_good_ = false; }
  bool is_complete() const { return is_good_ && rest_.empty(); }

 private:
  std::string_view rest_;
  bool is_good_ = true;
};

// Such as "s:3;c": thread 3 makes a step, and all others run.
Request parse_actions(Fields& in) {
  Request request{Request::Kind::kResume};
  bool all_run = false;
  do {
    const bool has_signal = in.take("C"), steps_with_signal = !has_signal && in.take("S");
    if (has_signal || steps_with_signal) request.signal = in.number<uint8_t>();
    const bool steps = steps_with_signal || (!has_signal && in.take("s"));
    if (!steps && !has_signal && !in.take("c")) in.refuse();
    const int thread = in.take(":") ? in.thread() : 0;
    if (steps && thread == 0) in.refuse();
    if (steps) request.thread = thread;
    all_run |= thread == 0 || (request.only_thread != 0 && request.only_thread != thread);
    request.only_thread = thread;
  } while (in.take(";"));
  if (all_run) request.only_thread = 0;
  return request;
}

// The elements of a braced list are evaluated in their order.
Request parse_with_fields(Fields& in) {
  using enum Request::Kind;
  if (in.take("vCont;")) return parse_actions(in);
  if (in.take("Hg")) return {kSelectThread, in.thread()};
  if (in.take("T")) return {kIsAlive, in.thread()};
  if (in.take("m")) return {.kind = kReadMemory, .address = in.number<uint64_t>(), .length = in.number<uint64_t>(",")};
  if (const bool inserts = in.take("Z"); inserts || in.take("z")) {
    const auto type = in.number<uint8_t>();
    if (type > Request::kAccessWatch) in.refuse();
    return {.kind = inserts ? kInsert : kRemove,
            .address = in.number<uint64_t>(","),
            .length = in.number<uint64_t>(","),
            .type = type};
  }
  if (in.take("qXfer:")) {
    const std::string object(in.until(':'));
    if (!in.take(":read:")) return {};
    in.until(':');
    return {
        .kind = kReadObject, .address = in.number<uint64_t>(":"), .length = in.number<uint64_t>(","), .text = object};
  }
  if (in.take("qGetTLSAddr:"))
    return {.kind = kThreadLocal,
            .thread = in.thread(),
            .address = in.number<uint64_t>(","),
            .link_map = in.number<uint64_t>(",")};
  if (in.take("qRcmd,")) return {.kind = kMonitor, .text = in.hex_text()};
  return {};
}

}  // namespace

std::optional<Packet> PacketReader::take(char byte) {
  if (byte == '$') {  // '$' starts a packet even within another one, whose end was lost.
    *this = {};
    state_ = State::kData;
    return {};
  }
  if (state_ == State::kBetween) return byte == kCtrlC ? std::optional(Packet{Packet::Kind::kInterrupt}) : std::nullopt;
  if (state_ == State::kSum || state_ == State::kEndOfSum) {
    const bool is_last = state_ == State::kEndOfSum;
    if (hex_value(byte) != (is_last ? sum_ & 0xf : sum_ >> 4)) packet_.kind = Packet::Kind::kDamaged;
    state_ = is_last ? State::kBetween : State::kEndOfSum;
    if (!is_last) return {};
    return packet_.kind == Packet::Kind::kData ? std::move(packet_) : Packet{Packet::Kind::kDamaged};
  }
  if (byte == '#') {
    if (state_ == State::kEscaped) packet_.kind = Packet::Kind::kDamaged;
    state_ = State::kSum;
    return {};
  }
  sum_ = static_cast<uint8_t>(sum_ + byte);
  const bool is_escaped = std::exchange(state_, State::kData) == State::kEscaped;
  if (!is_escaped && byte == kEscape)
    state_ = State::kEscaped;
  else if (packet_.data.size() == kMaxPacketBytes)
    packet_.kind = Packet::Kind::kDamaged;
  else
    packet_.data += is_escaped ? static_cast<char>(byte ^ kEscapedBits) : byte;
  return {};
}

std::string frame(std::string_view data) {
  std::string body;
  for (const char byte : data) {
    const bool is_special = std::string_view("$#}*").contains(byte);
    if (is_special) body += kEscape;
    body += is_special ? static_cast<char>(byte ^ kEscapedBits) : byte;
  }
  uint8_t sum = 0;
  for (const char byte : body) sum = static_cast<uint8_t>(sum + byte);
  return fmt::format("${}#{:02x}", body, sum);
}

std::string to_hex(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text;
  for (const char byte : bytes) text += {kDigits[byte >> 4 & 0xf], kDigits[byte & 0xf]};
  return text;
}

Request parse_request(std::string_view data) {
  using enum Request::Kind;
  constexpr std::pair<std::string_view, Request::Kind> kWhole[] = {
      {"?", kWhyStopped}, {"g", kReadRegisters}, {"qC", kCurrentThread},     {"qAttached", kIsAttached},
      {"D", kDetach},     {"k", kKill},          {"vCont?", kResumeActions}, {"QStartNoAckMode", kNoAcknowledgements}};
  constexpr std::pair<std::string_view, Request::Kind> kBeginnings[] = {{"qSupported", kFeatures},
                                                                        {"Hc", kNoEffect},
                                                                        {"qSymbol:", kNoEffect},
                                                                        {"G", kWrite},
                                                                        {"P", kWrite},
                                                                        {"M", kWrite},
                                                                        {"X", kWrite},
                                                                        {"vKill;", kKill}};
  if (data.starts_with('X') && data.substr(std::min(data.find(','), data.size())) == ",0:")
    return {kNoEffect};  // gdb is only probing whether X is supported.
  for (const auto& [text, kind] : kWhole)
    if (data == text) return {kind};
  for (const auto& [text, kind] : kBeginnings)
    if (data.starts_with(text)) return {kind};
  Fields in(data);
  const Request request = parse_with_fields(in);
  return request.kind == kUnknown || in.is_complete() ? request : Request{kMalformed};
}

}  // namespace mneme::sim::guest::gdb
