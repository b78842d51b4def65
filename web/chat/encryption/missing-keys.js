// Names the people who could not read an encrypted message. The library refuses to send until the user has decided.

import { liveValue, useLive } from '../state/live.js';
import { membersOf } from '../state/members.js';
import { client, perAddress, summaryOf } from '../state/session.js';
import { codeOf } from '../texts/errors.js';
import { fill, LOCALE, texts } from '../texts/texts.js';
import { Form } from '../ui/form.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect } from '../vendor/preact.js';
import { ask } from './consent.js';
import { keys, nameIn } from './people.js';
import { encryptionOf } from './state.js';

/** @typedef {{people: string[], unreachable?: string[], isImpossible?: boolean}} Gap
 * It is impossible in a group that has become public or anonymous. */

const gapOf = perAddress(() => liveValue(/** @type {Gap} */ ({ people: [] })));

/** @param {string} address */
export async function checkKeys(address) {
    const gap = gapOf(address);
    try {
        const missing = await keys().missingKeys(address);
        const unreachable = missing.filter((one) => one.isUnreachable).map((one) => one.address);
        gap.set({ people: missing.map((one) => one.address), unreachable });
    } catch (error) {
        if (codeOf(error) === 'cannot-encrypt' && !keys().problem.get())
            gap.set({ people: [], isImpossible: true });
        else console.warn(error);
    }
}

/** @param {string} address */
function needsDecision(address) {
    const { people, isImpossible } = gapOf(address).get();
    return (
        Boolean(isImpossible) ||
        people.some((person) => !encryptionOf(address)?.leftOut.includes(person))
    );
}

/** @param {string} address */
function describe(address) {
    const { people, unreachable = [], isImpossible } = gapOf(address).get();
    if (isImpossible) return texts.cannotEncrypt;
    /** @param {string} text @param {string[]} named */
    function about(text, named) {
        const names = new Intl.ListFormat(LOCALE).format(
            named.map((person) => nameIn(address, person)),
        );
        return named.length > 0 ? fill(text, { names }) : [];
    }
    const keyless = people.filter((person) => !unreachable.includes(person));
    return [about(texts.withoutKeys, keyless), about(texts.keysUnreachable, unreachable)]
        .flat()
        .join(' ');
}

/** @param {{address: string}} props */
export function MissingKeys({ address }) {
    const { people } = useLive(gapOf(address));
    const { state } = useLive(client().status);
    const members = useLive(membersOf(address))
        .map((member) => member.address)
        .join();
    const failures = useLive(client().unsent).filter(
        ({ conversation, error }) => conversation === address && error,
    ).length;
    // Somebody who has written probably has keys by now.
    const latest = people.length > 0 && summaryOf(address).latest?.key;
    useLayoutEffect(() => {
        if (state === 'online') checkKeys(address);
    }, [state, members, failures, latest, summaryOf(address).isPublic]);

    if (needsDecision(address))
        return html`<div class="note warning" role="status"><p>${describe(address)}</p></div>`;
    return people.length > 0 && html`<small class="composer-hint">${describe(address)}</small>`;
}

/** @param {{address: string, mayTurnOff: boolean, agree(): void, close(): void}} props */
function Decision({ address, mayTurnOff, agree, close }) {
    const { people, unreachable, isImpossible } = useLive(gapOf(address));
    // The keys may have appeared since the last look.
    useLayoutEffect(() => void checkKeys(address), []);
    useLayoutEffect(() => void (needsDecision(address) || agree()), [people]);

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
    if (!needsDecision(address)) return undefined;
    return ask(
        texts.missingKeys,
        (answers) =>
            html`<${Decision} address=${address} mayTurnOff=${mayTurnOff} ...${answers} />`,
    );
}
