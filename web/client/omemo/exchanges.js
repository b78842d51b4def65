// A key exchange does not name its sender, so a member of a group could resend another's first message as her own. The first
// person to present an exchange is therefore its sender. That is remembered for as long as its prekey exists.

/** @import { OwnKeys } from './vault.js' */

/**
 * @typedef {object} Claim
 * @property {string} baseKey
 * @property {string} person
 * @property {number} device
 * @property {number} time The message was not sent before this.
 */

/** Few senders choose the same one of 100 prekeys. */
const CLAIMS_PER_PRE_KEY = 20;

/** Somebody else's claim to the same exchange. @param {OwnKeys} keys @param {Claim} claim */
export const rivalOf = ({ usedPreKeys }, { baseKey, person }) =>
    usedPreKeys
        .flatMap(({ claims = [] }) => claims)
        .find((one) => one.baseKey === baseKey && one.person !== person);

/** It replaces a rival. @param {Claim[] | undefined} claims @param {Claim} claim */
export function withClaim(claims = [], claim) {
    if (claims.some(({ baseKey, person }) => baseKey === claim.baseKey && person === claim.person))
        return claims;
    // A flood must not push out the first claims.
    return [...claims.filter(({ baseKey }) => baseKey !== claim.baseKey), claim].slice(
        0,
        CLAIMS_PER_PRE_KEY,
    );
}
