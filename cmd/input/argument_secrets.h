// Finds the passwords on a command line, which every user of the machine could read in the list of processes.
//
//   --requirepass P, --password P, -a P, --source-password P   also as --flag=P and -aP
//   SCHEME://USER:P@HOST                                       after `import` also without the scheme
//   client AUTH P, HELLO 3 AUTH U P, ACL SETUSER U >P,         all words after AUTH, SETUSER or requirepass
//   CONFIG SET requirepass P, ((Auth P) ...)
#pragma once

#include <span>

namespace mneme::cmd {

// Overwrites the passwords with '*'. `arguments` must be main()'s own array, because the kernel shows that memory.
void hide_passwords(std::span<char* const> arguments);

}  // namespace mneme::cmd
