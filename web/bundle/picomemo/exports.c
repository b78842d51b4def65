// What web/client/omemo/picomemo.js calls. The module holds one store and one session. Bytes travel through `buffer`, and a
// negative result is one of picomemo's errors.

// `finish_chain` needs a function that picomemo does not export.
#include "omemo.c"

#define EXPORT(name) __attribute__((export_name(name)))

int host_load_key(struct omemoSession *, struct omemoMessageKey *);
int host_store_key(struct omemoSession *, const struct omemoMessageKey *, uint64_t);
int host_random(void *, size_t);

static uint8_t buffer[16384];
static struct omemoStore store;
static struct omemoSession session;

// The C library's version prints, which would need WASI.
_Noreturn void __assert_fail(const char *expression, const char *file, int line, const char *function) { __builtin_trap(); }

EXPORT("start") uint8_t *start(void) {
    omemoSetCallbacks(host_load_key, host_store_key, host_random);
    return buffer;
}

EXPORT("createStore") int create_store(void) { return omemoSetupStore(&store); }

EXPORT("loadStore") int load_store(size_t length) { return omemoDeserializeStore(buffer, length, &store); }

EXPORT("saveStore") int save_store(void) {
    omemoSerializeStore(buffer, &store);
    return omemoGetSerializedStoreSize(&store);
}

EXPORT("rotateSignedPreKey") int rotate_signed_pre_key(void) { return omemoRotateSignedPreKey(&store); }

// Moves a prekey's pair to the buffer, and generates another prekey. The result is 0 if the store does not have it.
EXPORT("takePreKey") int take_pre_key(uint32_t id) {
    for (struct omemoPreKey *key = store.prekeys; key < store.prekeys + OMEMO_NUMPREKEYS; key++) {
        if (key->id != id) continue;
        memcpy(buffer, &key->kp, sizeof key->kp);
        memset(key, 0, sizeof *key);
        TRY(omemoRefillPreKeys(&store));
        return sizeof key->kp;
    }
    return 0;
}

// Puts a pair from `take_pre_key` in place of another prekey. The store must not be saved afterwards.
EXPORT("lendPreKey") int lend_pre_key(uint32_t id) {
    store.prekeys[0].id = id;
    memcpy(&store.prekeys[0].kp, buffer, sizeof store.prekeys[0].kp);
    return 0;
}

EXPORT("loadSession") int load_session(size_t length) {
    memset(&session, 0, sizeof session);
    return length ? omemoDeserializeSession(buffer, length, &session) : 0;
}

EXPORT("saveSession") int save_session(void) {
    omemoSerializeSession(buffer, &session);
    return omemoGetSerializedSessionSize(&session);
}

// The buffer has the signature, the signed prekey, the identity key and the prekey.
EXPORT("initiate") int initiate(uint32_t signed_pre_key_id, uint32_t pre_key_id) {
    const uint8_t *keys = buffer + sizeof(omemoCurveSignature);
    memset(&session, 0, sizeof session);
    return omemoInitiateSession(&session, &store, buffer, keys, keys + SerLen, keys + 2 * SerLen, signed_pre_key_id, pre_key_id);
}

// The result is a byte that says whether it is a key exchange, and the message.
EXPORT("encryptKey") int encrypt_key(size_t length) {
    struct omemoKeyMessage message;
    TRY(omemoEncryptKey(&session, &message, buffer, length));
    buffer[0] = message.isprekey;
    memcpy(buffer + 1, message.p, message.n);
    return 1 + message.n;
}

EXPORT("decryptKey") int decrypt_key(size_t length, bool is_key_exchange) {
    uint8_t key[OMEMO_KEYSIZE];
    size_t key_length = sizeof key;
    TRY(omemoDecryptKey(&session, &store, key, &key_length, is_key_exchange, buffer, length));
    memcpy(buffer, key, key_length);
    return key_length;
}

// Stores the keys of the current receiving chain up to a counter, unless the ratchet key in the buffer is that chain's.
EXPORT("finishChain") int finish_chain(uint32_t counter) {
    bool has_chain = memcmp(session.state.ckr, Zero32, sizeof Zero32);
    if (!has_chain || !memcmp(session.state.dhr, buffer, sizeof(omemoKey))) return 0;
    return SkipMessageKeys(&session, counter, GetAmountSkipped(session.state.nr, counter));
}
