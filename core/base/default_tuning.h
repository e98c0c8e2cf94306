// Lets a system give all its parts one struct of bounds and intervals, as Env::tuning.
//
// As with Site and Probe (chance.h), the system defines the type Tuning. It also registers the values with which each
// new Env begins. The simulator and the runtime only pass the reference on.
#pragma once

namespace mneme {

struct Tuning;

// Call this before main() begins. Returns true, so it can initialise a static variable. Only one system of a program
// can register a tuning.
bool register_default_tuning(const Tuning& tuning);
// If the program has registered no tuning, the result must not be read.
[[nodiscard]] const Tuning& default_tuning();

}  // namespace mneme
