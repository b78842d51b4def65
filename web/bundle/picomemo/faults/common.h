// What the reproductions share. Each exits with 1 while its fault is there, with 0 once it is fixed, and with 2 if its setup fails.

// Some need functions that picomemo does not export.
#include "omemo.c"

#include <stdio.h>

#define MUST(call) ((call) ? (fprintf(stderr, "failed: %s\n", #call), exit(2)) : (void)0)

static struct omemoStore alice, bob;
static struct omemoSession alice_session, bob_session;

// Alice starts a session with Bob's first prekey.
static inline void start(void) {
    MUST(omemoSetupStore(&alice));
    MUST(omemoSetupStore(&bob));
    omemoSerializedKey signed_pre_key, identity, pre_key;
    omemoSerializeKey(signed_pre_key, bob.cursignedprekey.kp.pub);
    omemoSerializeKey(identity, bob.identity.pub);
    omemoSerializeKey(pre_key, bob.prekeys[0].kp.pub);
    MUST(omemoInitiateSession(&alice_session, &alice, bob.cursignedprekey.sig, signed_pre_key, identity, pre_key,
                              bob.cursignedprekey.id, bob.prekeys[0].id));
}

static inline struct omemoKeyMessage write_message(struct omemoSession *session) {
    struct omemoKeyMessage message;
    MUST(omemoEncryptKey(session, &message, (const uint8_t[32]){1}, 32));
    return message;
}

static inline int read_message(struct omemoSession *session, struct omemoStore *store, struct omemoKeyMessage message) {
    uint8_t key[32];
    size_t length = sizeof key;
    return omemoDecryptKey(session, store, key, &length, message.isprekey, message.p, message.n);
}
