#include "cmd/store/import/replies.h"

namespace mneme::cmd::importing {

Result<InfoFields> info_of(Connection& server, std::string_view section) {
  return parse_info(TRY(section.empty() ? server.call({"INFO"}) : server.call({"INFO", section})).text);
}

Result<std::vector<protocol::Reply>> exchange_spooled(Connection& server, const Commands& commands, Spools& spools) {
  spools.clear();
  const auto choose_sink = [&](size_t number, size_t bytes) -> Connection::Sink {
    if (bytes <= Spool::kLeastBytes) return {};
    spools[number] = std::make_unique<Spool>();
    return std::bind_front(&Spool::append, spools[number].get());
  };
  std::vector<protocol::Reply> replies = TRY(server.exchange(commands, choose_sink));
  for (const auto& [number, spool] : spools) TRY(spool->finish());
  return replies;
}

}  // namespace mneme::cmd::importing
