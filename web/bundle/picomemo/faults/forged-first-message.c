// Anybody can forge a first message of any identity. A new session's remote ratchet key and receiving chain key are all zeros.
// A message with that ratchet key causes no ratchet step, so DecryptKeyImpl derives its keys from the zeros.
#include "common.h"

int main(void) {
    start();
    // This has only public keys, and zeros for the sending chain and its ratchet key.
    struct omemoSession forger = {.init = SESSION_INIT, .usedpk_id = bob.prekeys[0].id, .usedspk_id = bob.cursignedprekey.id};
    memcpy(forger.identity, alice.identity.pub, 32);
    memcpy(forger.remoteidentity, bob.identity.pub, 32);
    memcpy(forger.usedek, bob.prekeys[1].kp.pub, 32);

    if (read_message(&bob_session, &bob, write_message(&forger))) return 0;
    puts("Bob accepts a message from Alice's identity that was written without any private key");
    return 1;
}
