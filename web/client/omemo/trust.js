// What is known about a person's devices. The first identity key of each is trusted, and any other only by the user's choice.

import { fromBase64, toHex } from './bytes.js';
import { SKIPPED_MAX } from './sessions.js';

/** @import { Device, DeviceNotice, Trust } from '../omemo.js' */
/** @import { RatchetSession } from './sessions.js' */

/**
 * @typedef {object} KnownDevice
 * @property {number} id
 * @property {string} identity
 * @property {Exclude<Trust, 'changed'>} [choice] The user's, about `identity`.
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
 *
 * @typedef {Pick<DeviceNotice, 'type' | 'device'>} Change
 */

const DEVICES_MAX = 100;

/** @param {string} identity */
export const fingerprintOf = (identity) =>
    toHex(fromBase64(identity).subarray(1)).replace(/.{8}(?!$)/g, '$& ');

/** @param {Person} person @param {number} id */
export const deviceOf = (person, id) => person.devices.find((device) => device.id === id);

/** @param {KnownDevice} device */
export const mayReceive = ({ identity, published, choice }) =>
    published === identity && choice !== 'distrusted';

/** A device is forgotten only while it is trusted. @param {KnownDevice | undefined} device @param {string} identity */
export function isTrusted(device, identity) {
    if (!device) return true;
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

/**
 * Records an identity whose owner has proven it. There is no device if the person has too many.
 * @param {Person} person
 * @param {number} id
 * @param {string} identity
 * @returns {{device?: KnownDevice, change?: Change}}
 */
export function meet(person, id, identity) {
    const known = deviceOf(person, id);
    if (known) {
        if (
            identity === known.identity ||
            identity === known.changed ||
            known.former?.includes(identity)
        )
            return { device: known };
        Object.assign(known, { changed: identity, published: undefined });
        return { device: known, change: { type: 'changed-key', device: id } };
    }

    if (person.devices.length >= DEVICES_MAX) {
        const unused = person.devices.find(
            (one) => !one.choice && !one.changed && !person.listed?.includes(one.id),
        );
        if (!unused) return {};
        person.devices = person.devices.filter((one) => one !== unused);
    }
    const isNews = person.initial ? !person.initial.includes(id) : person.devices.length > 0;
    const device = { id, identity, sessions: [] };
    person.devices.push(device);
    return { device, change: isNews ? { type: 'new-device', device: id } : undefined };
}

/**
 * Returns false if the device has no such key.
 * @param {KnownDevice} device
 * @param {string} fingerprint
 * @param {KnownDevice['choice']} choice
 */
export function choose(device, fingerprint, choice) {
    const identity = [device.identity, device.published, device.changed].find(
        (one) => one && fingerprintOf(one) === fingerprint,
    );
    if (!identity) return false;
    if (identity !== device.identity) {
        // The old key keeps its trust for the messages that it has sent.
        if (device.choice !== 'distrusted')
            device.former = [...(device.former ?? []), device.identity];
        Object.assign(device, { identity, changed: undefined });
    }
    device.choice = choice;
    return true;
}

/** @param {KnownDevice} device @returns {Device} */
export function describeDevice({ id, identity, published, changed, choice = 'trusted' }) {
    const current = published ?? changed ?? identity;
    return {
        id,
        fingerprint: fingerprintOf(current),
        trust: current === identity ? choice : 'changed',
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
