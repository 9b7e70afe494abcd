/* Preloaded into a broker. Its wall clock is ahead by $CLOCK_SHIFT seconds, or else by eight days. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) {
        const char *shift = getenv("CLOCK_SHIFT");
        time->tv_sec += shift ? atol(shift) : 8 * 24 * 3600;
    }
    return result;
}
