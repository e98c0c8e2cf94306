// Threads and futexes.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <pthread.h>
#include <semaphore.h>
#include <sys/mman.h>
#include <sys/sem.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static long turn;

static void* take_turns(void* own) {
  pthread_mutex_lock(&mutex);
  for (int round = 0; round < 3; ++round, ++turn, pthread_cond_broadcast(&changed))
    while (turn % 4 != (long)own) pthread_cond_wait(&changed, &mutex);
  pthread_mutex_unlock(&mutex);
  return own;
}

static void* sleep_long(void* unused) { return sleep(1000), unused; }
static void* end_process(void* unused) { return exit(3), unused; }

int main(void) {
  pthread_t threads[4];
  void* result;
  for (long i = 0; i < 4; ++i) pthread_create(&threads[i], 0, take_turns, (void*)i);
  for (long i = 0; i < 4; ++i) SHOW((pthread_join(threads[i], &result), result));
  SHOW(turn);

  pthread_create(threads, 0, sleep_long, 0);
  usleep(1000);
  pthread_cancel(threads[0]);
  SHOW((pthread_join(threads[0], &result), result == PTHREAD_CANCELED));

  sem_t* shared = mmap(0, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  sem_init(shared, 1, 0);
  SHOW(sem_timedwait(shared, &(struct timespec){time(0) + 1, 0}));
  const pid_t child = fork();
  if (child == 0) {
    usleep(1000);
    sem_post(shared);
    pthread_create(threads, 0, sleep_long, 0);
    pthread_create(threads, 0, end_process, 0);
    pause();
  }
  SHOW(sem_wait(shared));
  SHOW(status_of(child));

  const int set = semget(IPC_PRIVATE, 1, 0600);
  SHOW(semop(set, &(struct sembuf){0, -1, IPC_NOWAIT}, 1));
  const pid_t other = fork();
  if (other == 0) {
    usleep(5000);
    semop(set, &(struct sembuf){0, 1, 0}, 1);
    pthread_create(threads, 0, end_process, 0);
    pthread_exit(0);
  }
  SHOW(semop(set, &(struct sembuf){0, -1, 0}, 1));
  SHOW(status_of(other));
  SHOW(semctl(set, 0, IPC_RMID));
}
