// Gives a process the latencies of a network disk. The nodes and brokers of `ci/bench cloud` preload this library,
// which is compiled with the numbers SYNC_US and READ_US.
//
// A sync takes at least SYNC_US. A read takes at least READ_US if it has to ask the disk itself. Reads that the process
// has announced, or that the kernel has made ahead, are limited only by the kernel's throttling of the volume.
#define _GNU_SOURCE
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static struct timespec in_microseconds(long microseconds) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    long nanoseconds = time.tv_nsec + microseconds * 1000;
    return (struct timespec){time.tv_sec + nanoseconds / 1000000000, nanoseconds % 1000000000};
}

static long blocks_read(void) {
    struct rusage usage;
    getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_inblock;
}

static int delayed_sync(long call, int file) {
    struct timespec end = in_microseconds(SYNC_US);
    int result = syscall(call, file);
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL);
    return result;
}

static ssize_t delayed_read(long call, long first, long second, long third, long fourth) {
    struct timespec end = in_microseconds(READ_US);
    long blocks = blocks_read();
    ssize_t result = syscall(call, first, second, third, fourth);
    if (blocks_read() != blocks) clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL);
    return result;
}

// By default, the kernel may lengthen each sleep by 50 microseconds.
__attribute__((constructor)) static void sleep_exactly(void) { prctl(PR_SET_TIMERSLACK, 1); }

int fsync(int file) { return delayed_sync(SYS_fsync, file); }

int fdatasync(int file) { return delayed_sync(SYS_fdatasync, file); }

ssize_t pread64(int file, void *buffer, size_t length, off64_t position) {
    return delayed_read(SYS_pread64, file, (long)buffer, length, position);
}

ssize_t sendfile64(int socket, int file, off64_t *position, size_t length) {
    return delayed_read(SYS_sendfile, socket, file, (long)position, length);
}
