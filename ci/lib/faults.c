// Faults of the disk and the clock, for ci/soak, ci/chaos and ci/suites/prometheus: nodes preload this library. A fault
// lasts as long as the directory FAULTS has a file of its name:
//   stall   syncs wait          fail   syncs fail
//   slow    syncs take longer   full   the disk has next to no free space
//   clock   the wall clock is ahead by the seconds in this file, or by 10 s if the file is empty
//
// If FAULTS has the directory `unsynced`, each write first saves there what it replaces, and a sync removes this again.
// So ci/chaos can take back unsynced writes, as if the machine had lost power. sim/src/chaos/power.rs reads these
// files.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static int has(const char *fault) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("FAULTS"), fault);
    return access(path, F_OK) == 0;
}

// The file for what the writes to `file` replace. The name has the time of birth, because a new file may get the inode
// number of a removed one.
static void saved_path(int file, char *path, size_t length) {
    struct statx stat = {0};
    statx(file, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &stat);
    snprintf(path, length, "%s/unsynced/%llu-%u", getenv("FAULTS"), (unsigned long long)stat.stx_ino,
             stat.stx_btime.tv_nsec);
}

// Saves the size of the file, and the bytes from `at` on that a write or a truncation replaces.
static void save(int file, uint64_t at, uint64_t length) {
    char path[4096], own[64];
    struct stat stat;
    if (!has("unsynced") || fstat(file, &stat) != 0 || !S_ISREG(stat.st_mode)) return;
    uint64_t size = stat.st_size, rest = at < size ? size - at : 0;
    uint64_t replaced = length < rest ? length : rest;
    uint64_t *saved = malloc(3 * sizeof size + replaced);
    saved[0] = size, saved[1] = at, saved[2] = replaced;
    snprintf(own, sizeof own, "/proc/self/fd/%d", file);
    int from = open(own, O_RDONLY | O_CLOEXEC);
    saved_path(file, path, sizeof path);
    int to = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    ssize_t bytes = 3 * sizeof size + replaced;
    if (from < 0 || to < 0 || syscall(SYS_pread64, from, saved + 3, replaced, at) != (ssize_t)replaced ||
        write(to, saved, bytes) != bytes) {
        perror("ci/lib/faults.c: cannot save what a write replaces");
        abort();
    }
    close(from), close(to), free(saved);
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t at) {
    save(file, at, length);
    return syscall(SYS_pwrite64, file, bytes, length, at);
}
ssize_t pwrite(int file, const void *bytes, size_t length, off_t at) { return pwrite64(file, bytes, length, at); }

ssize_t pwritev(int file, const struct iovec *parts, int count, off_t at) {
    size_t length = 0;
    for (int part = 0; part < count; part++) length += parts[part].iov_len;
    save(file, at, length);
    return syscall(SYS_pwritev, file, parts, count, at, 0L);
}

int ftruncate64(int file, off64_t size) {
    save(file, size, UINT64_MAX);
    return syscall(SYS_ftruncate, file, size);
}
int ftruncate(int file, off_t size) { return ftruncate64(file, size); }

static long sync_with_faults(long call, long first, long second, long third) {
    while (has("stall")) usleep(10 * 1000);
    if (has("slow")) usleep(50 * 1000);
    if (has("fail")) {
        errno = EIO;
        return -1;
    }
    return syscall(call, first, second, third);
}

static int sync_file(long call, int file) {
    int result = sync_with_faults(call, file, 0, 0);
    char path[4096];
    if (result == 0 && has("unsynced")) {
        saved_path(file, path, sizeof path);
        unlink(path);
    }
    return result;
}

int fsync(int file) { return sync_file(SYS_fsync, file); }
int fdatasync(int file) { return sync_file(SYS_fdatasync, file); }
int msync(void *from, size_t length, int flags) { return sync_with_faults(SYS_msync, (long)from, length, flags); }

int statvfs(const char *path, struct statvfs *stat) {
    int (*real)(const char *, struct statvfs *) = dlsym(RTLD_NEXT, "statvfs");
    int result = real(path, stat);
    if (result == 0 && has("full")) stat->f_bavail = 1;
    return result;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && result == 0 && has("clock")) {
        char path[4096];
        long seconds = 10;
        snprintf(path, sizeof path, "%s/clock", getenv("FAULTS"));
        FILE *file = fopen(path, "r");
        if (file != NULL) {
            if (fscanf(file, "%ld", &seconds) != 1) seconds = 10;
            fclose(file);
        }
        time->tv_sec += seconds;
    }
    return result;
}
