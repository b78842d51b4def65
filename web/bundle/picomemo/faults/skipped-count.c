// After a ratchet step, the callback for skipped keys gets a wrong number of those still to come, so it cannot enforce a limit.
// DecryptKeyImpl subtracts the new chain's count from the total, instead of that of the old chain.
#include "common.h"

static uint64_t first_count = UINT64_MAX;

static int store_key(struct omemoSession *session, const struct omemoMessageKey *key, uint64_t count) {
    if (key->nr == 0) first_count = count;
    return 0;
}

int main(void) {
    omemoSetCallbacks(NULL, store_key, NULL);
    start();
    for (int lost = 0; lost < 5; lost++) write_message(&alice_session);
    MUST(read_message(&bob_session, &bob, write_message(&alice_session)));

    printf("5 keys are skipped, and the callback is told of %llu\n", (unsigned long long)first_count);
    return first_count != 5;
}
