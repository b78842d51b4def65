// What is known about a person's devices. A new device is trusted until the user has verified one of that person, and waits for
// her choice from then on. Another key for a known device always needs her choice.

import { fromBase64, toHex } from './bytes.js';
import { SKIPPED_MAX } from './sessions.js';

/** @import { Choice, Device, DeviceNotice } from '../omemo.js' */
/** @import { RatchetSession } from './sessions.js' */

/**
 * @typedef {object} KnownDevice
 * @property {number} id
 * @property {string} identity
 * @property {Choice} [choice] The user's, about `identity`.
 * @property {number} [chosenAt]
 * @property {boolean} [isUndecided] It is `distrusted` only until the user has chosen. Version 0.6 thus sends it no keys either.
 * @property {number} [metAt] Version 0.6 did not record it.
 * @property {string} [published] The identity in its bundle. A message alone is no reason to encrypt for a key, because a remote
 *     group can name any sender.
 * @property {string} [changed] The last other identity that has claimed this id.
 * @property {string[]} [former] The identities that the user has replaced.
 * @property {RatchetSession[]} sessions The newest first.
 * @property {number} [heardAt] The time of its newest message to this device.
 * @property {number} [repairedAt]
 * @property {string} [app] For one of the user's own devices, the start of its resource, which names the app.
 *
 * @typedef {object} Person
 * @property {KnownDevice[]} devices The oldest first.
 * @property {number[]} [listed] Her device list, as it was last read.
 * @property {number[]} [initial] The first such list that was not empty.
 * @property {Verification} [verification]
 * @property {boolean} [hasForgotten] A device that was waiting has made room for another.
 *
 * @typedef {object} Verification The user's first one of a person's devices.
 * @property {number} time
 * @property {string[]} known The devices that were listed and trusted then, and stay so, each by its `labelOf`.
 *
 * @typedef {Pick<DeviceNotice, 'type' | 'device'>} Change
 */

const DEVICES_MAX = 100;
export const WAITING = /** @type {const} */ ({ choice: 'distrusted', isUndecided: true });

/** @param {string} identity */
export const fingerprintOf = (identity) =>
    toHex(fromBase64(identity).subarray(1)).replace(/.{8}(?!$)/g, '$& ');

/** @param {Person} person @param {number} id */
export const deviceOf = (person, id) => person.devices.find((device) => device.id === id);

/** @param {KnownDevice} device */
export const mayReceive = ({ identity, published, choice }) =>
    published === identity && choice !== 'distrusted';

/** @param {KnownDevice} device */
export const isWaiting = ({ choice, isUndecided }) =>
    choice === 'distrusted' && Boolean(isUndecided);

/**
 * Whether a device that has just published its key stops messages until the user has chosen. A changed key does so only if
 * somebody makes such choices, because it would otherwise stop a bot for good.
 * @param {Person} person
 * @param {KnownDevice} device
 * @param {boolean} [asksUser]
 */
export function needsChoice(person, device, asksUser) {
    const isChanged = device.published !== device.identity && device.choice !== 'distrusted';
    return isWaiting(device) || (isChanged && Boolean(asksUser || verificationOf(person)));
}

/** Whether the user herself has trusted or verified this key. @param {KnownDevice | undefined} device @param {string} identity */
export const isAccepted = (device, identity) =>
    device?.identity === identity && (device.choice === 'trusted' || device.choice === 'verified');

/** @param {KnownDevice} device @param {string} identity */
export function isTrusted(device, identity) {
    return identity === device.identity
        ? device.choice !== 'distrusted'
        : Boolean(device.former?.includes(identity));
}

/** The keys whose messages get a warning. @param {Person} person */
export const untrustedIdentities = ({ devices }) =>
    devices.flatMap((device) =>
        [device.identity, ...device.sessions.map(({ identity }) => identity)].filter(
            (identity) => !isTrusted(device, identity),
        ),
    );

/** A distrusted key must not return under another id. @param {{id: number, identity: string}} device */
export const labelOf = ({ id, identity }) => `${id} ${identity}`;

/** @param {KnownDevice[]} devices @param {number} time @returns {Verification} */
const verificationAt = (devices, time) => ({
    time,
    known: devices.filter(({ choice }) => !choice).map(labelOf),
});

/** Version 0.6 recorded only the choice. @param {Person} person */
export const verificationOf = (person) =>
    person.verification ??
    (person.devices.some(({ choice }) => choice === 'verified')
        ? verificationAt(person.devices, 0)
        : undefined);

/**
 * A device that was not listed during the verification was not shown to the user, so it waits once it is listed or writes again.
 * Until then, its earlier messages keep their trust. Version 0.6 did not record what she was shown.
 * @param {Person} person
 * @param {KnownDevice} device
 * @returns {Change | undefined}
 */
export function noteReturn({ verification }, device) {
    if (device.choice || !verification?.time || verification.known.includes(labelOf(device)))
        return undefined;
    Object.assign(device, WAITING);
    return { type: 'new-device', device: device.id };
}

/**
 * Returns false if the person has too many devices about which the user has decided.
 * @param {Person} person
 * @param {KnownDevice} device
 */
export function addDevice(person, device) {
    if (person.devices.length >= DEVICES_MAX) {
        const unused = person.devices.find(
            (one) =>
                (!one.choice || isWaiting(one)) && !one.changed && !person.listed?.includes(one.id),
        );
        if (!unused) return false;
        if (isWaiting(unused)) person.hasForgotten = true;
        person.devices = person.devices.filter((one) => one !== unused);
    }
    person.devices.push(device);
    return true;
}

/**
 * Records an identity whose owner has proven it. There is no device if the person has too many.
 * @param {Person} person
 * @param {number} id
 * @param {string} identity
 * @param {number} now
 * @returns {{device?: KnownDevice, change?: Change}}
 */
export function meet(person, id, identity, now) {
    const known = deviceOf(person, id);
    if (known) {
        const change = noteReturn(person, known);
        if (
            identity === known.identity ||
            identity === known.changed ||
            known.former?.includes(identity)
        )
            return { device: known, change };
        Object.assign(known, { changed: identity, published: undefined });
        return { device: known, change: { type: 'changed-key', device: id } };
    }

    const isNews = person.initial ? !person.initial.includes(id) : person.devices.length > 0;
    person.verification = verificationOf(person);
    const waits =
        person.verification && !person.verification.known.includes(labelOf({ id, identity }));
    /** @type {KnownDevice} */
    const device = { id, identity, sessions: [], metAt: now, ...(waits && WAITING) };
    if (!addDevice(person, device)) return {};
    return { device, change: isNews || waits ? { type: 'new-device', device: id } : undefined };
}

/**
 * Returns false if the device has no such key.
 * @param {Person} person
 * @param {KnownDevice} device
 * @param {{fingerprint: string, choice: Choice, now: number}} decision
 */
export function choose(person, device, { fingerprint, choice, now }) {
    const identity = [device.identity, device.published, device.changed].find(
        (one) => one && fingerprintOf(one) === fingerprint,
    );
    if (!identity) return false;
    const listed = person.devices.filter(({ id }) => person.listed?.includes(id));
    // It outlasts the verified device: a thief's next login must not be trusted because the stolen one no longer is.
    person.verification =
        verificationOf(person) ?? (choice === 'verified' ? verificationAt(listed, now) : undefined);
    if (identity !== device.identity) {
        // The old key keeps its trust for the messages that it has sent.
        if (device.choice !== 'distrusted')
            device.former = [...(device.former ?? []), device.identity];
        Object.assign(device, { identity, changed: undefined });
    }
    setChoice(device, choice, now);
    return true;
}

/**
 * A choice is later than the one that it replaces, whatever the clock says.
 * @param {KnownDevice} device
 * @param {Choice} choice
 * @param {number} now
 */
export function setChoice(device, choice, now) {
    const chosenAt = Math.max(now, (device.chosenAt ?? 0) + 1);
    Object.assign(device, { choice, chosenAt, isUndecided: undefined });
}

/** @param {KnownDevice} device @returns {Device} */
export function describeDevice(device) {
    const { id, identity, published, changed, choice = 'trusted' } = device;
    const current = published ?? changed ?? identity;
    return {
        id,
        fingerprint: fingerprintOf(current),
        trust: current === identity ? choice : 'changed',
        ...(current === identity && isWaiting(device) && { isWaiting: true }),
        isThisDevice: false,
    };
}

/**
 * Limits what one person can make this device store.
 * @param {Person} person
 * @param {RatchetSession} active It loses keys last.
 */
export function limitSkippedKeys(person, active) {
    let room = SKIPPED_MAX;
    for (const session of new Set([
        active,
        ...person.devices.flatMap((device) => device.sessions),
    ])) {
        session.skipped = session.skipped.slice(Math.max(0, session.skipped.length - room));
        room -= session.skipped.length;
    }
}
