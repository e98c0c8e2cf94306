// The oracle of a channel: a subscriber gets a message at most once, in the order of its publisher, and only if the
// command or transaction that published the message was executed. Messages may be lost.
//
//   ledger.publishing(message, publisher, in_unit);  PUBLISH;  if (certainly not executed) ledger.refused(message);
//   ledger.received(subscriber, message);
//   ledger.check_committed(messages);                // when all clients have ended
//
// Publishers and subscribers are connections. Each error is a violation, with the code kCorrupt.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::sim {

class MessageLedger {
 public:
  // `in_unit`: a transaction or script publishes the message, and also stores it.
  void publishing(const std::string& message, uint64_t publisher, bool in_unit);
  Result<void> refused(const std::string& message);
  Result<void> received(uint64_t subscriber, const std::string& message);
  // `stored`: the messages that units have stored. This decides about units whose outcome was unknown.
  Result<void> check_committed(const std::vector<std::string>& stored) const;

 private:
  struct Message {
    uint64_t publisher = 0;
    size_t order = 0;  // among all messages
    bool in_unit = false;
    bool refused = false;
    bool received = false;
  };

  std::map<std::string, Message> messages_;
  std::map<std::pair<uint64_t, uint64_t>, std::string> last_received_;  // by subscriber and publisher
};

}  // namespace mneme::sim
