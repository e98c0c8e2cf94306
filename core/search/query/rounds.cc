#include "core/search/query/rounds.h"

namespace mneme::search {

namespace {

void write_statistics(const ScoreStatistics& statistics, std::string& bytes) {
  Writer out(bytes);
  out.u32(static_cast<uint32_t>(statistics.size()));
  for (const auto& [name, number] : statistics) {
    out.blob(name);
    out.u64(number);
  }
}

ScoreStatistics read_statistics(Reader& in) {
  ScoreStatistics statistics;
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const std::string_view name = in.blob();
    statistics.emplace_hint(statistics.end(), name, in.u64());
  }
  return statistics;
}

}  // namespace

std::string Round::encoded() const {
  std::string bytes;
  Writer out(bytes);
  out.u8(std::to_underlying(kind));
  for (const uint64_t number : {search, max_bytes, known_hits}) out.u64(number);
  out.blob(last_order);
  out.blob(last_key);
  write_statistics(statistics, bytes);
  out.u32(static_cast<uint32_t>(keys.size()));
  for (const std::string_view key : keys) out.blob(key);
  out.u8(closes ? 1 : 0);
  out.u8(is_checked ? 1 : 0);
  return bytes;
}

std::optional<Round> Round::decode(std::string_view bytes) {
  Reader in(bytes);
  Round round{static_cast<Kind>(in.u8())};
  for (uint64_t* number : {&round.search, &round.max_bytes, &round.known_hits}) *number = in.u64();
  round.last_order = in.blob();
  round.last_key = in.blob();
  round.statistics = read_statistics(in);
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) round.keys.push_back(in.blob());
  round.closes = in.u8() != 0;
  round.is_checked = in.u8() != 0;
  if (!in.ok() || !in.at_end() || round.kind > Kind::kRead) return std::nullopt;
  return round;
}

std::string Part::encoded_head() const {
  std::string bytes;
  Writer out(bytes);
  out.u8(std::to_underlying(kind));
  out.u64(snapshot.layout);
  out.id(snapshot.entry);
  out.id(watched_from);
  out.u32(static_cast<uint32_t>(transactions.size()));
  for (const uint64_t transaction : transactions) out.u64(transaction);
  write_statistics(statistics, bytes);
  return bytes;
}

Result<Part> Part::decode(std::string_view bytes) {
  Reader in(bytes);
  Part part{static_cast<Kind>(in.u8()), {in.u64(), in.id<LogIndex>()}, in.id<LogIndex>()};
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) part.transactions.push_back(in.u64());
  part.statistics = read_statistics(in);
  part.results = bytes.substr(bytes.size() - in.remaining());
  if (!in.ok() || part.kind > Kind::kPage) return malformed_part();
  return part;
}

}  // namespace mneme::search
