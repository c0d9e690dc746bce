// Runs a command, and fails if the command leaves a process behind. Usage: reaper COMMAND [ARGUMENT...]
//
// As a subreaper, this program becomes the parent of each orphan among its descendants, whatever its session or
// environment. It signals only its own children, whose IDs cannot be reused before it has reaped them.

#define _GNU_SOURCE
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    PAUSE_NANOSECONDS = 10000000,
    // Orphans get 15 s to end by themselves. For example, gpg-agent ends after its directory is deleted.
    PAUSES_MAX = 1500,
    CANNOT_RUN = 127,
};

static sigset_t signals;
static bool is_interrupted;

// Waits for the command, and returns its wait status.
static int wait_for(pid_t command) {
    for (;;) {
        siginfo_t info;
        int number = sigwaitinfo(&signals, &info);
        if (number > 0 && number != SIGCHLD) {
            is_interrupted = true;
            // A signal from the terminal has reached the command already.
            if (info.si_code == SI_USER) kill(command, number);
        }

        int status;
        for (pid_t ended; (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
            if (ended == command) return status;
        }
    }
}

// Returns the start of a file in /proc/PID as one line. The next call overwrites the text.
static const char *describe(pid_t process, const char *name) {
    static char text[512];
    snprintf(text, sizeof text, "/proc/%d/%s", process, name);
    FILE *file = fopen(text, "r");
    if (!file) return "";
    size_t length = fread(text, 1, sizeof text - 1, file);
    fclose(file);

    for (size_t i = 0; i < length; i++) {
        if (text[i] == '\0' || text[i] == '\n') text[i] = ' ';
    }
    text[length ? length - 1 : 0] = '\0';
    return text;
}

// Reports whether this process has such a child, and does not reap it.
static bool has_child(idtype_t selector, pid_t process) {
    siginfo_t info;
    return waitid(selector, process, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

// Reaps the children that have ended. Returns the ID of a remaining one, or 0.
static pid_t find_orphan(void) {
    while (waitpid(-1, NULL, WNOHANG) > 0) continue;

    FILE *children = fopen("/proc/thread-self/children", "r");
    if (!children) {
        perror("reaper: cannot list the remaining processes");
        return 0;
    }

    pid_t orphan = 0;
    for (pid_t child; !orphan && fscanf(children, "%d", &child) == 1;) {
        // If /proc belongs to another PID namespace, the number may name an unrelated process.
        if (!has_child(P_PID, child)) continue;

        // A build may start the server of the user's compiler cache, which is meant to stay.
        if (strcmp(describe(child, "comm"), "sccache") != 0) orphan = child;
    }
    fclose(children);
    return orphan;
}

// Reports whether all orphans end by themselves, in time and before a signal interrupts the wait.
static bool orphans_end(void) {
    const struct timespec pause = {.tv_nsec = PAUSE_NANOSECONDS};
    for (int i = 0; i < PAUSES_MAX; i++) {
        if (!find_orphan()) return true;

        int number = sigtimedwait(&signals, NULL, &pause);
        if (number > 0 && number != SIGCHLD) break;
    }
    return false;
}

// Names and kills all orphans. The children of a killed process become orphans in turn.
static void kill_orphans(void) {
    for (pid_t orphan; (orphan = find_orphan());) {
        fprintf(stderr, "error: process %d was left behind: %s\n", orphan, describe(orphan, "cmdline"));
        if (kill(orphan, SIGKILL) != 0) {
            perror("reaper: cannot kill the process");
            return;
        }
        waitpid(orphan, NULL, 0);
    }
}

int main(int count, char **arguments) {
    if (count < 2) {
        fputs("usage: reaper COMMAND [ARGUMENT...]\n", stderr);
        return CANNOT_RUN;
    }

    // A shell that replaces itself with this program passes on its own children, which would look like orphans.
    if (has_child(P_ALL, 0)) {
        fputs("reaper: this process already has children; start the reaper without exec\n", stderr);
        return CANNOT_RUN;
    }

    // If the caller ignores this signal, the kernel does not report the end of the command.
    signal(SIGCHLD, SIG_DFL);
    sigset_t original;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGQUIT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, &original);

    pid_t command = prctl(PR_SET_CHILD_SUBREAPER, 1L) == 0 ? fork() : -1;
    if (command == 0) {
        sigprocmask(SIG_SETMASK, &original, NULL);
        execvp(arguments[1], &arguments[1]);
    }
    if (command <= 0) {
        perror(arguments[1]);
        return CANNOT_RUN;
    }

    int status = wait_for(command);

    // An interrupted command had no chance to clean up, so its orphans do not change its result.
    bool has_leaked = status == 0 && !is_interrupted && !orphans_end();
    kill_orphans();
    if (WIFEXITED(status)) return has_leaked ? 1 : WEXITSTATUS(status);

    // The caller must see the signal: cargo-nextest names it, and a shell ends its script after SIGINT.
    // A core dump of this program would replace that of the command.
    prctl(PR_SET_DUMPABLE, 0L);
    sigprocmask(SIG_SETMASK, &original, NULL);
    raise(WTERMSIG(status));
    return 128 + WTERMSIG(status);
}
