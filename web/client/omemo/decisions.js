// The user's decisions about devices, as records that her other devices merge. The result does not depend on their order, and a
// record that is repeated changes nothing, so a replayed backup cannot undo a later decision.

import { utf8 } from '../src/platform.js';
import { sha256 } from '../vendor/hashes.js';
import { toBase64 } from './bytes.js';
import { addDevice, deviceOf, isWaiting, labelOf, verificationOf, WAITING } from './trust.js';

/** @import { Choice } from '../omemo.js' */
/** @import { KnownDevice, Person, Verification } from './trust.js' */

/**
 * @typedef {{id: number, identity: string, choice: Choice, time: number, former?: string[]}} DeviceChoice
 * @typedef {{person: string, verification?: Verification, device?: DeviceChoice}} Decision It has one of the two.
 */

/** Of two choices with the same time, the later in this list wins. */
const PRECEDENCE = ['verified', 'trusted', 'distrusted'];

/** @param {Decision} decision */
export const digestOf = (decision) =>
    toBase64(sha256(utf8(JSON.stringify(decision))).subarray(0, 12));

/** @param {string} address @param {Person} person @returns {Decision[]} */
export function decisionsOf(address, person) {
    const verification = verificationOf(person);
    const choices = person.devices.flatMap((device) => {
        const { id, identity, choice, chosenAt: time = 0, former } = device;
        if (!choice || isWaiting(device)) return [];
        return { person: address, device: { id, identity, choice, time, former } };
    });
    return [...(verification ? [{ person: address, verification }] : []), ...choices];
}

/** @param {Person} person @param {Decision[]} decisions Those about her. */
export function merge(person, decisions) {
    person.verification = verificationOf(person);
    for (const { verification } of decisions)
        if (verification) mergeVerification(person, verification);
    for (const { device } of decisions) {
        if (!device) continue;
        mergeChoice(person, device);
        // The batch with the verification itself can be missing.
        if (device.choice === 'verified' && !person.verification)
            mergeVerification(person, { time: device.time, known: [] });
    }
}

/** The earliest counts, and devices that were met since then wait. @param {Person} person @param {Verification} offered */
function mergeVerification(person, offered) {
    if (person.verification && person.verification.time <= offered.time) return;
    person.verification = offered;
    for (const device of person.devices) {
        const isLater = Number(device.metAt) > offered.time;
        if (!device.choice && isLater && !offered.known.includes(labelOf(device)))
            Object.assign(device, WAITING);
    }
}

/** @param {DeviceChoice} offered @param {KnownDevice} device */
function replaces({ time, choice }, device) {
    if (!device.choice || isWaiting(device)) return true;
    const lead = time - (device.chosenAt ?? 0);
    return (lead || PRECEDENCE.indexOf(choice) - PRECEDENCE.indexOf(device.choice)) > 0;
}

/** @param {Person} person @param {DeviceChoice} offered */
function mergeChoice(person, offered) {
    const { id, identity, choice, time, former } = offered;
    const known = deviceOf(person, id);
    /** @type {KnownDevice} */
    const device = known ?? { id, identity, sessions: [] };
    if (known ? !replaces(offered, known) : !addDevice(person, device)) return;

    // The key that this device has met under that id is not the one about which the user has decided.
    if (device.identity !== identity)
        device.changed = former?.includes(device.identity) ? undefined : device.identity;
    Object.assign(device, { identity, choice, chosenAt: time, former, isUndecided: undefined });
}
