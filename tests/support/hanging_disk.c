// Lets no fsync of a process end while the file that DISK_HANGS_WHILE names exists.
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int after_the_hang(long call, int file) {
    while (access(getenv("DISK_HANGS_WHILE"), F_OK) == 0) usleep(20000);
    return syscall(call, file);
}

int fsync(int file) { return after_the_hang(SYS_fsync, file); }

int fdatasync(int file) { return after_the_hang(SYS_fdatasync, file); }
