// Preloaded by `cargo xtask stall`. A thread now and then sleeps when it reads the clock, or after it waits for or wakes another.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>

enum { MICROS = 1000000, LONGEST = 400000, CREDIT = 600000 };

static int (*real_clock)(clockid_t, struct timespec *);
static long (*real_syscall)(long, ...);
// One call in this many sleeps. Each process draws its own odds.
static long odds;
static __thread unsigned short state[3];
// The thread sleeps no more until then, so that it runs for two thirds of the time.
static __thread int64_t next;

static int64_t now(void) {
    struct timespec time;
    real_clock(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * MICROS + time.tv_nsec / 1000;
}

static long below(long end) {
    if (!next) {
        next = now() - CREDIT;
        state[0] = next, state[1] = next >> 16, state[2] = (uintptr_t)&next >> 12;
    }
    return nrand48(state) % end;
}

// The constructor of another library may need the clock before this one has run.
__attribute__((constructor)) static void start(void) {
    if (odds) return;
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
    real_syscall = dlsym(RTLD_NEXT, "syscall");
    odds = 20 << below(5);
}

static void stall(long chances) {
    if (below(odds) >= chances || now() < next) return;
    int error = errno;
    long pause = below(LONGEST >> below(4));
    int64_t earliest = now() - CREDIT;
    next = (next > earliest ? next : earliest) + 3 * pause;
    nanosleep(&(struct timespec){.tv_nsec = pause * 1000}, NULL);
    errno = error;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    start();
    stall(1);
    return real_clock(clock, time);
}

long syscall(long number, long a, long b, long c, long d, long e, long f) {
    start();
    long result = real_syscall(number, a, b, c, d, e, f);
    if (number == SYS_futex) stall(4);
    return result;
}
