// Moves the wall clock of a process by the seconds in the file that WALL_CLOCK_AHEAD names.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now);
    if (failed || clock != CLOCK_REALTIME) return failed;
    char text[32] = {0};
    int file = open(getenv("WALL_CLOCK_AHEAD"), O_RDONLY | O_CLOEXEC);
    if (file < 0) return 0;
    if (read(file, text, sizeof text - 1) > 0) now->tv_sec += atoll(text);
    close(file);
    return 0;
}

// Gives every file the creation time in FILES_BORN_AT_US, if that is set.
int statx(int folder, const char *path, int flags, unsigned mask, struct statx *status) {
    int failed = syscall(SYS_statx, folder, path, flags, mask, status);
    const char *born_us = getenv("FILES_BORN_AT_US");
    if (failed || !born_us) return failed;
    status->stx_mask |= STATX_BTIME;
    status->stx_btime.tv_sec = atoll(born_us) / 1000000;
    status->stx_btime.tv_nsec = atoll(born_us) % 1000000 * 1000;
    return 0;
}
