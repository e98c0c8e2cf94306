// What the built-in clients need from a protocol: one write or read on one connection (resp.h, http.h).
#pragma once

#include <optional>
#include <string>

#include "core/env/network.h"

namespace mneme::sim::guest {

struct KeyRequest {
  std::string key;
  std::optional<std::string> value = {};  // Empty for a read.
  env::Address node = {};
  std::string redirection = {};  // KeyReply::redirection from the previous node.
};

struct KeyReply {
  enum class Kind : uint8_t { kDone, kRefused, kUnknown, kRedirected };  // kRefused, kRedirected: certainly not done

  Kind kind = Kind::kUnknown;
  std::string text = {};                  // A description for people; unused with kDone.
  std::optional<std::string> value = {};  // The result of a read; empty if the key is absent.
  env::Address next = {};                 // kRedirected: the node to ask
  std::string redirection = {};           // kRedirected: what the protocol needs for asking there
  bool closes = false;                    // the node takes no other request on this connection
};

}  // namespace mneme::sim::guest
