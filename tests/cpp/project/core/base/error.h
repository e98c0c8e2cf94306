// The project's own header, which has the path of one of Mneme's.
#pragma once

inline constexpr int kOwnError = 42;
