// With 32-bit pointers, ParseProtobuf never returns. It adds a field's length to its position unchecked, which wraps around.
#include "common.h"

#include <signal.h>
#include <unistd.h>

static void give_up(int signal_number) {
    puts("the parser is still running after a second");
    exit(1);
}

int main(void) {
    MUST(sizeof(void *) != 4);
    signal(SIGALRM, give_up);
    alarm(1);
    // Field 4, with a length of 2^32 - 6.
    const uint8_t message[] = {0x22, 0xfa, 0xff, 0xff, 0xff, 0x0f};
    struct ProtobufField fields[5] = {[4] = {PB_LEN}};
    ParseProtobuf(message, sizeof message, fields, 5);
}
