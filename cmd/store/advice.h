// Answers the words that people know from redis-server, redis-cli and redis-benchmark, and that `mneme` lacks.
//
//   $ mneme node --port 7000
//   mneme: unknown option '--port'; write --listen HOST:PORT, such as --listen 127.0.0.1:7000; see 'mneme node --help'
#pragma once

#include <string>
#include <string_view>

#include "cmd/common/command_line.h"

namespace mneme::cmd {

inline constexpr std::string_view kHowToFound =
    "to found a cluster, start each node with `mneme node --id N --cluster 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT "
    "--secret-file FILE`";
inline constexpr std::string_view kHowToJoin =
    "to add a node, start it with `mneme node --join HOST:PORT --secret-file FILE`, and it gets replicas by itself";

// The Advisor (command_line.h) of `mneme`.
std::string advice_for_redis_users(const CLI::App& command, std::string_view word);

}  // namespace mneme::cmd
