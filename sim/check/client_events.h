// Separates the events of clients from those of the nemesis, and pairs each completion with its invocation.
//
//   const std::optional<ClientEvent> event = TRY(events.classify(raw));
//   TRY(events.open(*event, id));               // for an invocation
//   const OpId id = TRY(events.close(*event));  // for any other event
//
// Errors name the line.
#pragma once

#include <unordered_map>
#include <vector>

#include "sim/check/events.h"
#include "sim/check/history.h"

namespace mneme::check {

enum class EventType : uint8_t { kInvoke, kOk, kFail, kInfo };

// An event of a client, with the fields that all formats share.
struct ClientEvent {
  size_t line = 0;
  uint32_t client = 0;
  EventType type = EventType::kInvoke;
  std::string_view f;  // one of the functions of ClientEvents
  int64_t time_ns = kNoTime;
};

class ClientEvents {
 public:
  // `functions` are the names that :f may have. They must outlive the events.
  explicit ClientEvents(std::vector<std::string_view> functions) : functions_(std::move(functions)) {}

  // Returns nullopt if the event is not a client's.
  Result<std::optional<ClientEvent>> classify(const JepsenEvent& event);
  Result<void> open(const ClientEvent& event, OpId id);
  Result<OpId> close(const ClientEvent& event);

  static std::unexpected<Error> another_operation(const ClientEvent& event);

 private:
  struct OpenCall {
    OpId id;
    std::string_view f;
  };

  const std::vector<std::string_view> functions_;
  std::unordered_map<uint32_t, OpenCall> open_;  // Keyed by client.
  uint64_t last_index_ = 0;
};

}  // namespace mneme::check
