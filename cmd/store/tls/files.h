// Reads certificates and keys as people save them (cmd/input/text_file.h).
#pragma once

#include "cmd/input/text_file.h"
#include "net/tls_context.h"

namespace mneme::cmd {

inline Result<std::shared_ptr<net::TlsContext>> load_tls(const net::TlsFiles& files) {
  if (files.certificate.empty() && !files.key.empty())
    return fail(ErrorCode::kInvalid, "a key needs its certificate; give --tls-cert, too");
  return net::TlsContext::load(files, [](const std::string& path) { return read_text(path, kMaxCredentialFileBytes); });
}

}  // namespace mneme::cmd
