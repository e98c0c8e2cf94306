// fork, exec, pipes, and the ends of processes.
#include "show.h"

int main(void) {
  static char bytes[300000];  // more than a pipe holds
  int ends[2];
  SHOW(pipe(ends));
  pid_t child = fork();
  if (child == 0) _exit(write(ends[1], bytes, sizeof bytes) == sizeof bytes ? 7 : 1);
  close(ends[1]);
  long total = 0;
  for (long got; (got = read(ends[0], bytes, 5000)) > 0;) total += got;
  SHOW(total);
  SHOW(status_of(child));

  SHOW(system("yes | head -n 2 | tr y n; (sleep 0.01; echo late) & wait; exit 4"));
  SHOW(execl("/missing", "missing", (char*)0));
  if ((child = fork()) == 0) pause();
  SHOW(waitpid(child, 0, WNOHANG));
  SHOW(kill(child, SIGKILL));
  siginfo_t info;
  SHOW((waitid(P_PID, child, &info, WEXITED), info.si_status));
  if ((child = fork()) == 0) abort();
  SHOW(WTERMSIG(status_of(child)));
  SHOW(wait(0));
}
