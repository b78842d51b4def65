// The last message of a libsignal chain is lost if the next chain overtakes it. libsignal states the counter of that message as
// the previous counter. picomemo takes it for the number of messages, and keeps one key too few.
#include "common.h"

static bool has_key;

static int store_key(struct omemoSession *session, const struct omemoMessageKey *key, uint64_t count) {
    has_key |= key->nr == 1;
    return 0;
}

int main(void) {
    omemoSetCallbacks(NULL, store_key, NULL);
    start();
    MUST(read_message(&bob_session, &bob, write_message(&alice_session)));
    // This one, with the counter 1, is delayed.
    write_message(&alice_session);
    MUST(read_message(&alice_session, &alice, write_message(&bob_session)));
    // As libsignal counts.
    alice_session.state.pn--;
    MUST(read_message(&bob_session, &bob, write_message(&alice_session)));

    if (has_key) return 0;
    puts("Bob has kept no key for the delayed message");
    return 1;
}
