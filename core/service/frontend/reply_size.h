// Estimates the size of a reply before its command is executed, so that a batch ends before its replies are too long.
//
// The estimate uses the values on this node. The leader may have other values: limits::kMaxReplyBytes bounds the batch
// in any case.
#pragma once

#include "core/service/local_node.h"

namespace mneme::node {

[[nodiscard]] size_t expected_reply_bytes(const LocalNode& local, const kv::CommandSpec& spec, kv::Args args,
                                          uint8_t database);

}  // namespace mneme::node
