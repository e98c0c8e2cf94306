// Transcripts: requests on one or several connections, each with the reply that it must get.
//
// sim/store/scripts/README.md specifies their format.
//
//   TRY(play(env, connect, transcript_of("SET ~a 1 -> +OK\nINCR ~a -> :2"), {.tag = "t7"}));
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "core/protocol/reply_reader.h"
#include "sim/store/clients/resp_connection.h"

namespace mneme::sim {

struct Transcript {
  struct Line {
    std::string request;  // empty: the line is a further reply to an earlier request
    std::string reply;    // a pattern; empty: the request has no reply
    size_t connection = 1;
    size_t number = 0;  // in its file; 0: it has none
  };
  std::vector<Line> lines;
};

// `first`: the number of the first line, if they come from a file.
Transcript transcript_of(std::string_view lines, size_t first = 0);
// The text of a reply, as a transcript writes it.
std::string transcribed(const protocol::Reply& reply);
// Whether the text of a reply matches a pattern of a transcript.
bool reply_matches(std::string_view pattern, std::string_view reply);

struct PlayOptions {
  std::string tag;         // for ~ and %; no earlier play may have used it, because keys must not exist yet
  size_t pipeline = 1;     // requests that are sent at once
  bool as_inline = false;  // sends inline commands instead of arrays
  uint64_t cut = 0;        // if not 0, decides where each write is cut into two parts, with a pause between them
  // Only in a script: makes the step of a line `do STEP`.
  std::function<Result<void>(std::string_view)> make_step;
};

// Opens the connection with this number, from 1.
using Connect = std::function<Result<RespConnection>(size_t)>;

// Plays the transcript up to the first reply that does not match, and returns the number that & stands for at the end.
// Suspends. kCorrupt: the reply is wrong. Any other error: the play was interrupted in a way that faults may cause.
// The message names request and reply.
Result<uint64_t> play(Env& env, const Connect& connect, const Transcript& transcript, const PlayOptions& options);

}  // namespace mneme::sim
