// Fails in the way that its argument names, if it is built with AddressSanitizer. See record.py.
#include <cstdlib>
#include <cstring>

int main(int count, char **arguments) {
    int *entries = new int[2]();
    if (!strcmp(arguments[count - 1], "runtime-mismatch")) free(entries);
    if (!strcmp(arguments[count - 1], "runtime-overflow")) return entries[count];
    delete[] entries;
    return 0;
}
