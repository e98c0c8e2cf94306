// Lets a system give all its parts one struct of bounds and intervals, as Env::tuning.
//
// As with Site and Probe (chance.h), the type is the system's: it completes Tuning, and registers the values with which
// each new Env begins. The simulator and the runtime only pass the reference on.
#pragma once

namespace mneme {

struct Tuning;

// Call before main() begins; returns true, for an initialiser. Only one system of a program can do so.
bool register_default_tuning(const Tuning& tuning);
// In a program that has registered none, the result must not be read.
[[nodiscard]] const Tuning& default_tuning();

}  // namespace mneme
