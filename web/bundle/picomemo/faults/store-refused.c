// omemoDeserializeStore refuses the output of omemoSerializeStore once the prekeys' ids differ in length, first after 28 sessions.
// ParseProtobuf takes the length of a repeated field's first value for a fixed size. The same happens at 2^14, 2^21 and 2^28.
#include "common.h"

int main(void) {
    MUST(omemoSetupStore(&bob));
    for (int used = 1; used <= 28; used++) {
        bob.prekeys[used].id = 0;
        MUST(omemoRefillPreKeys(&bob));

        static uint8_t bytes[16384];
        omemoSerializeStore(bytes, &bob);
        int error = omemoDeserializeStore(bytes, omemoGetSerializedStoreSize(&bob), &alice);
        if (!error) continue;
        printf("after %d used prekeys, the store is refused with error %d\n", used, error);
        return 1;
    }
}
