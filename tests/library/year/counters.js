// Moves ids and counters to just below the values at which their encoding grows. No key depends on them.
import { fromBase64, toBase64 } from "../../../web/client/omemo/bytes.js";
import { readFields, writePaddedFields } from "../../../web/client/omemo/protobuf.js";

export const BOUNDARIES = [128, 256, 16_384, 65_536];
/** The numbers of the fields in picomemo's session. */
export const [SENT, RECEIVED] = [8, 9];
const [SIGNED_PRE_KEY_ID, LAST_PRE_KEY_ID, PRE_KEY] = [4, 12, 13];

const change = (bytes, changes) =>
  writePaddedFields(
    readFields(bytes).map(([number, value]) => [number, changes[number]?.(value) ?? value]),
  );

export const counterOf = (state, field) => new Map(readFields(fromBase64(state))).get(field);

export const withCounter = (state, field, value) =>
  toBase64(change(fromBase64(state), { [field]: () => value }));

/** For a new store. Its next prekey, and its next signed prekey, get the id `boundary`. */
export function withIdsBelow(store, boundary) {
  const shift = (id) => id + boundary - 101;
  return toBase64(
    change(fromBase64(store), {
      [SIGNED_PRE_KEY_ID]: () => boundary - 1,
      [LAST_PRE_KEY_ID]: shift,
      [PRE_KEY]: (preKey) => change(preKey, { 1: shift }),
    }),
  );
}

export const idsOf = (store) => ({
  preKey: counterOf(store, LAST_PRE_KEY_ID),
  signedPreKey: counterOf(store, SIGNED_PRE_KEY_ID),
});
