// Fails in the way that its argument names. See record.py.
#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int save(void) { return write(open("/dev/full", O_WRONLY), "entry", 5); }

int main(int count, char **arguments) {
    const char *failure = arguments[count - 1];
    if (!strcmp(failure, "runtime-null")) return *arguments[count];
    if (!strcmp(failure, "runtime-double-free")) {
        void *entry = malloc(24);
        free(entry);
        free(entry);
    }
    if (!strcmp(failure, "runtime-consolidate")) {
        // The thread's cache holds seven chunks, so the last one goes to a fast bin.
        size_t *entries[8];
        for (int i = 0; i < 8; i++) entries[i] = malloc(24);
        for (int i = 0; i < 8; i++) free(entries[i]);
        entries[7][-1] = 0x71;
        free(malloc(4096));
    }
    if (!strcmp(failure, "runtime-top")) {
        size_t *entry = malloc(24);
        entry[3] = 0x31;
        free(malloc(4096));
    }
    if (!strcmp(failure, "reported-exit") && save() < 0) {
        perror("cannot save");
        fputs("exiting\n", stderr);
        return 1;
    }
    if (!strcmp(failure, "reported-abort") && save() < 0) {
        perror("cannot save");
        abort();
    }
    if (!strcmp(failure, "unfamiliar-assertion")) assert(save() == 5);
    if (!strcmp(failure, "unfamiliar-abort")) abort();
    if (!strcmp(failure, "unfamiliar-silence")) return 3;
    return 0;
}
