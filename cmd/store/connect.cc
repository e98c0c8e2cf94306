#include "cmd/store/connect.h"

#include <fmt/format.h>

#include "cmd/input/credentials.h"
#include "core/client/link.h"

namespace mneme::cmd {

namespace {

std::string& given() {
  static std::string password;
  return password;
}

}  // namespace

void add_password(CLI::App& app) {
  app.add_option("-a,--password", given(),
                 "password of the nodes; MNEME_PASSWORD is safer, because other users\n"
                 "can see the command line")
      ->envname("MNEME_PASSWORD");
}

const std::string& password() { return given(); }

Result<void> choose_password(env::Network& network, const env::Address& address) {
  static bool is_chosen = false;
  const std::string exact = given();
  if (is_chosen || without_file_marks(exact) == exact) return {};
  auto stream = TRY(network.connect(address));
  auto accepted = client::give_password(*stream, exact);
  if (!accepted && accepted.error().code != ErrorCode::kRefused) return accepted;
  if (!accepted) given() = without_file_marks(exact);
  is_chosen = true;
  return {};
}

Result<std::unique_ptr<env::Stream>> connect(env::Network& network, const env::Address& address) {
  TRY(choose_password(network, address));
  auto stream = TRY(network.connect(address));
  if (!given().empty()) TRY(client::give_password(*stream, given()));
  return stream;
}

}  // namespace mneme::cmd
