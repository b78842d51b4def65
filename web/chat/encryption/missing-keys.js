// Names the people and the new or changed devices that could not read an encrypted message. The library refuses to send
// until the user has decided.

import { isStranger } from '../conversation/strangers.js';
import { domainOf } from '../state/address.js';
import { liveValue, useLive } from '../state/live.js';
import { membersOf } from '../state/members.js';
import { client, perAddress, summaryOf } from '../state/session.js';
import { codeOf } from '../texts/errors.js';
import { fill, LOCALE, texts } from '../texts/texts.js';
import { Form } from '../ui/form.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useRef } from '../vendor/preact.js';
import { setTrust } from './backup.js';
import { ask } from './consent.js';
import { DeviceRow } from './device-row.js';
import { keys, nameIn, peopleIn } from './people.js';
import { encryptionOf } from './state.js';

/** @import { Message } from '../../client/api.js' */
/** @import { Choice, Device } from '../../client/omemo.js' */

/**
 * @typedef {object} Gap
 * @property {string[]} people
 * @property {string[]} [unreachable]
 * @property {(Device & {person: string})[]} [waiting]
 * @property {boolean} [isImpossible] In a group that has become public or anonymous.
 * @property {boolean} [isUnchecked] A stranger's keys are requested only when the user sends something.
 */

/** Only some people's new keys are announced. */
const RECHECK_MS = 20_000;

const gapOf = perAddress(() => liveValue(/** @type {Gap} */ ({ people: [] })));

/** @param {string} address */
export async function checkKeys(address) {
    const gap = gapOf(address);
    try {
        const { missing, waiting } = await keys().checkKeys(address);
        const unreachable = missing.filter((one) => one.isUnreachable).map((one) => one.address);
        gap.set({ people: missing.map((one) => one.address), unreachable, waiting });
    } catch (error) {
        if (codeOf(error) === 'cannot-encrypt' && !keys().problem.get())
            gap.set({ people: [], isImpossible: true });
        else console.warn(error);
    }
}

/** The request would show another server that the user is online. A group can have members there. @param {string} address */
const waitsForUser = (address) =>
    isStranger(address) &&
    (summaryOf(address).isGroup || domainOf(address) !== domainOf(client().address));

/** @param {string} address */
function checkUnasked(address) {
    if (waitsForUser(address)) gapOf(address).set({ ...gapOf(address).get(), isUnchecked: true });
    else checkKeys(address);
}

/** @param {string} address */
function needsDecision(address) {
    const { people, waiting, isImpossible } = gapOf(address).get();
    return (
        Boolean(isImpossible || waiting?.length) ||
        people.some((person) => !encryptionOf(address)?.leftOut.includes(person))
    );
}

/** @param {string} address */
function describe(address) {
    const { people, unreachable = [], waiting = [], isImpossible } = gapOf(address).get();
    if (isImpossible)
        return summaryOf(address).isGroup ? texts.groupNotPrivate : texts.cannotEncrypt;
    /** @param {string} text @param {string[]} named */
    function about(text, named) {
        const names = new Intl.ListFormat(LOCALE).format(
            named.map((person) => nameIn(address, person)),
        );
        return named.length > 0 ? fill(text, { names }) : [];
    }
    const keyless = people.filter(
        (person) => !unreachable.includes(person) && !waiting.some((one) => one.person === person),
    );
    return [about(texts.withoutKeys, keyless), about(texts.keysUnreachable, unreachable)]
        .flat()
        .join(' ');
}

/**
 * A device can turn up only while a message is being encrypted. The user is then asked at once, and need not send again.
 * @param {string} address
 * @param {readonly Message[]} messages
 */
function useLateQuestion(address, messages) {
    const question = useRef({
        isOpen: false,
        /** The keys of the messages that were on their way while the chat was open. @type {Set<string>} */
        sending: new Set(),
        refused: /** @type {Message[]} */ ([]),
    }).current;

    async function askAndRetry() {
        await checkKeys(address);
        const isAllowed =
            gapOf(address).get().waiting?.length && (await askAboutMissingKeys(address, false));
        const refused = question.refused.splice(0);
        question.isOpen = false;
        if (!isAllowed) return;
        for (const message of refused) await attempt(client().conversation(address).retry(message));
    }

    useLayoutEffect(() => {
        for (const message of messages) {
            if (message.state === 'queued') question.sending.add(message.key);
            else if (question.sending.delete(message.key) && message.error?.code === 'missing-keys')
                question.refused.push(message);
        }
        if (question.isOpen || question.refused.length === 0) return;
        question.isOpen = true;
        askAndRetry();
    }, [messages]);
}

/** @param {{address: string, messages: readonly Message[]}} props */
export function MissingKeys({ address, messages }) {
    const { people } = useLive(gapOf(address));
    const { state } = useLive(client().status);
    const members = useLive(membersOf(address))
        .map((member) => member.address)
        .join();
    const failures = useLive(client().unsent).filter(
        ({ conversation, error }) => conversation === address && error,
    ).length;
    const notices = useLive(keys().notices).length;
    // Somebody who has written probably has keys by now.
    const latest = people.length > 0 && summaryOf(address).latest?.key;
    useLayoutEffect(() => {
        if (state === 'online') checkUnasked(address);
    }, [
        state,
        members,
        failures,
        notices,
        latest,
        summaryOf(address).isPublic,
        waitsForUser(address),
    ]);
    useLayoutEffect(() => {
        if (state !== 'online' || people.length === 0) return undefined;
        const timer = setInterval(() => document.hidden || checkUnasked(address), RECHECK_MS);
        return () => clearInterval(timer);
    }, [address, state, people.length]);
    useLayoutEffect(
        () =>
            keys().onDevicesChanged(
                (person) => peopleIn(address).includes(person) && checkUnasked(address),
            ),
        [address],
    );
    useLateQuestion(address, messages);

    const text = describe(address);
    if (!text) return null;
    if (needsDecision(address))
        return html`<div class="note warning" role="status"><p>${text}</p></div>`;
    return html`<small class="composer-hint">${text}</small>`;
}

/** The others have a changed key. @param {Device[]} waiting */
const hasNewDevice = (waiting) => waiting.some(({ isWaiting }) => isWaiting);

/** @param {{address: string, waiting: NonNullable<Gap['waiting']>}} props */
function NewDevices({ address, waiting }) {
    /** @param {Device & {person: string}} device @param {Choice} choice */
    async function choose(device, choice) {
        const { person } = device;
        await attempt(setTrust(person, device, choice));
        await checkKeys(address);
    }

    return html`
        ${hasNewDevice(waiting) && html`<p>${texts.newDevicesHint}</p>`}
        ${[...new Set(waiting.map(({ person }) => person))].map((person) => {
            const name = person === client().address ? texts.yourDevices : nameIn(address, person);
            const rows = waiting
                .filter((device) => device.person === person)
                .map(
                    (device) =>
                        html`<${DeviceRow} key=${device.id} device=${device} onChoose=${choose} />`,
                );
            return html`
                <div key=${person} class="devices new-devices">
                    <h3><bdi>${name}</bdi> <small>${person}</small></h3>
                    <ul aria-label=${name}>${rows}</ul>
                </div>
            `;
        })}
        <small>${texts.compareHint}</small>
    `;
}

/** @param {{address: string, mayTurnOff: boolean, agree(): void, close(): void}} props */
function Decision({ address, mayTurnOff, agree, close }) {
    const { people, unreachable, waiting, isImpossible } = useLive(gapOf(address));
    // The keys may have appeared since the last look.
    useLayoutEffect(() => void checkKeys(address), []);
    useLayoutEffect(() => void (needsDecision(address) || agree()), [people]);
    if (waiting?.length) return html`<${NewDevices} address=${address} waiting=${waiting} />`;

    const turnOff = () => keys().setEncrypted(address, false).then(agree);
    const leaveOut = () => keys().leaveOut(address, people).then(agree);
    const explanation = html`
        <p>${describe(address)}</p>
        ${!isImpossible && people.length !== unreachable?.length && html`<small>${texts.withoutKeysHint}</small>`}
    `;
    if (summaryOf(address).isGroup && !isImpossible) {
        return html`
            <${Form} action=${texts.sendToOthers} onCancel=${close} onSubmit=${leaveOut}>
                ${explanation}
                ${
                    mayTurnOff &&
                    html`
                    <p><button type="button" class="link" onClick=${() => attempt(turnOff())}>${texts.turnOffAndSend}</button></p>
                `
                }
            <//>
        `;
    }
    if (!mayTurnOff)
        return html`<${Form} action=${texts.retry} onCancel=${close} onSubmit=${() => checkKeys(address)}>${explanation}<//>`;
    return html`<${Form} action=${texts.turnOffAndSend} isDanger onCancel=${close} onSubmit=${turnOff}>${explanation}<//>`;
}

/** The user's answer, if one is needed. @param {string} address @param {boolean} mayTurnOff */
export function askAboutMissingKeys(address, mayTurnOff) {
    if (gapOf(address).get().isUnchecked && client().status.get().state === 'online')
        return checkKeys(address).then(() => askIfNeeded(address, mayTurnOff) ?? true);
    return askIfNeeded(address, mayTurnOff);
}

/** @param {string} address @param {boolean} mayTurnOff */
function askIfNeeded(address, mayTurnOff) {
    if (!needsDecision(address)) return undefined;
    const { waiting = [], isImpossible } = gapOf(address).get();
    const devices = hasNewDevice(waiting) ? texts.keyWaiting : texts.keyChanged;
    return ask(
        isImpossible ? texts.encryption : waiting.length > 0 ? devices : texts.missingKeys,
        (answers) =>
            html`<${Decision} address=${address} mayTurnOff=${mayTurnOff} ...${answers} />`,
    );
}
