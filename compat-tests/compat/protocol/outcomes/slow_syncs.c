/* Preloaded into a broker. Each sync of a partition's segment takes 50 ms longer, and adds a byte to $SYNC_COUNT. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void delay_and_count(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (length < 4 || strcmp(path + length - 4, ".log") != 0 || strstr(path, "__cluster_metadata")) {
        return;
    }
    int count = open(getenv("SYNC_COUNT"), O_WRONLY | O_APPEND);
    if (write(count, "s", 1) != 1) {
        abort();
    }
    close(count);
    usleep(50000);
}

int fsync(int file) {
    delay_and_count(file);
    return syscall(SYS_fsync, file);
}

int fdatasync(int file) {
    delay_and_count(file);
    return syscall(SYS_fdatasync, file);
}
