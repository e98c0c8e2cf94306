// The buffer that both echo servers have for each connection.
#pragma once

#include <array>
#include <cstdint>

using EchoBuffer = std::array<uint8_t, 32'768>;
