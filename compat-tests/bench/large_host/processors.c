/* Preloaded into a broker, whose runtime and allocator then see $PROCESSORS processors. */
#define _GNU_SOURCE
#include <sched.h>
#include <stdlib.h>

int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set) {
    (void)pid;
    CPU_ZERO_S(size, set);
    for (int processor = 0; processor < atoi(getenv("PROCESSORS")); processor++) {
        CPU_SET_S(processor, size, set);
    }
    return 0;
}
