// Carries the encrypted history to another browser: from the old one after a comparison of fingerprints, or by a file.

import { saveBlob } from '../messages/saving.js';
import { useLive, useLoaded } from '../state/live.js';
import { client } from '../state/session.js';
import { codeOf, ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { ActionRow, Spinner } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { attempt, showToast } from '../ui/toast.js';
import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { BackupAdvice, EnterCode, setTrust } from './backup.js';
import { keys } from './people.js';

/** @import { Choice, Device, HistoryTransfer } from '../../client/omemo.js' */

const OFFER_RETRIES = 5;

/** @param {HistoryTransfer | undefined} transfer */
export function announceTransfer(transfer) {
    const notes = {
        receiving: texts.historyArriving,
        received: texts.historyLoaded,
        failed: texts.historyFailed,
    };
    if (transfer) showToast(notes[transfer.state]);
}

/** @param {Pick<Device, 'id' | 'fingerprint'> | undefined} device */
export function askAboutHistory(device) {
    if (device)
        showDialog(
            texts.getHistory,
            (close) => html`<${Acceptance} device=${device} close=${close} />`,
        );
}

/** @param {{device: Pick<Device, 'id' | 'fingerprint'>, close(): void}} props */
function Acceptance({ device, close }) {
    // She may answer in another tab.
    useLayoutEffect(() => keys().waitingHistory.subscribe(close), []);
    /** @param {Choice} choice */
    const choose = (choice) => setTrust(client().address, device, choice);
    return html`
        <${Form} action=${texts.verifyKey} onCancel=${close} onSubmit=${() => choose('verified')}>
            <p>${texts.acceptHistoryHint}</p>
            <div class="fingerprint"><code>${device.fingerprint}</code></div>
            <p><button type="button" class="link" onClick=${() => attempt(choose('distrusted'))}>${texts.refuseKey}</button></p>
        <//>
    `;
}

function OwnFingerprint() {
    const device = useLive(keys().device);
    return html`
        <div class="fingerprint">
            ${texts.thisBrowser}
            ${device ? html`<code>${device.fingerprint}</code>` : html`<${Spinner} />`}
        </div>
    `;
}

/** @param {Device} device @param {() => void} [onSent] */
export function confirmSendHistory(device, onSent) {
    const own = client().address;
    /** @param {() => void} close */
    async function send(close) {
        await keys().setTrust(own, device, 'verified');
        await keys().sendHistory(device);
        await keys().dismiss(own);
        close();
        showDialog(
            texts.sendHistory,
            () =>
                html`<div class="encryption-text"><p>${texts.historySent}</p><${OwnFingerprint} /></div>`,
        );
        onSent?.();
    }
    showDialog(
        texts.sendHistory,
        (close) => html`
            <${Form} action=${texts.matchesAndSend} onCancel=${close} onSubmit=${() => send(close)}>
                <p>${texts.sendHistoryHint}</p>
                <div class="fingerprint"><bdi>${device.name}</bdi><code>${device.fingerprint}</code></div>
                <small>${texts.sendHistoryWarning}</small>
            <//>
        `,
    );
}

/** Only a browser understands it, and a notice does not say what kind of device it is about. @param {{id: number}} props */
export function HistoryOffer({ id }) {
    const { state } = useLive(client().status);
    const [retries, setRetries] = useState(0);
    const { value: devices } = useLoaded(
        () => keys().devices(client().address),
        [id, state, retries],
        retries && 500 * 2 ** retries,
    );
    const device = devices?.find((one) => one.id === id && one.takesHistory);
    // A browser says what it is only after it has published its keys.
    useLayoutEffect(() => {
        if (devices && !device && retries < OFFER_RETRIES) setRetries(retries + 1);
    }, [devices]);
    return (
        device &&
        html`<button class="link" onClick=${() => confirmSendHistory(device)}>${texts.sendHistory}</button>`
    );
}

export function showGetHistory() {
    const sender = keys().waitingHistory.get();
    if (sender) askAboutHistory(sender);
    else showDialog(texts.getHistory, (close) => html`<${GetHistory} close=${close} />`);
}

/** @param {{close(): void}} props */
function GetHistory({ close }) {
    const backup = useLive(keys().backup);
    // The form stays while it loads the backup.
    const isLocked = useRef(false);
    isLocked.current ||= backup === 'locked';
    // Another browser may have created a backup since this one has connected.
    useLayoutEffect(() => void keys().saveBackup().catch(console.warn), []);
    const input = useRef(/** @type {HTMLInputElement | null} */ (null));
    useLayoutEffect(
        () =>
            keys().incomingHistory.subscribe(
                (transfer) => transfer?.state === 'received' && close(),
            ),
        [],
    );

    /** @param {{target: HTMLInputElement}} event */
    async function load({ target }) {
        const file = target.files?.[0];
        if (!file) return;
        const loading = keys()
            .importHistory(file)
            .catch((error) =>
                Promise.reject(
                    codeOf(error) === 'invalid' ? new ExplainedError(texts.notHistory) : error,
                ),
            );
        if (await attempt(loading, texts.historyLoaded)) close();
        target.value = '';
    }

    return html`
        ${isLocked.current && html`<div class="enter-code"><${EnterCode} close=${close} /></div>`}
        <div class="encryption-text">
            <p>${texts.getHistoryHint}</p>
            <${OwnFingerprint} />
        </div>
        <div class="section">
            <${ActionRow} icon="FileText" label=${texts.loadHistory} onClick=${() => input.current?.click()} />
            <input ref=${input} type="file" hidden onChange=${load} />
        </div>
    `;
}

/** For the logout dialog. */
export function SaveHistory() {
    const save = async () =>
        saveBlob(await keys().exportHistory(), `${client().address}-message-keys.json`);
    return html`
        <${BackupAdvice} />
        <p><button type="button" class="link" onClick=${() => attempt(save())}>${texts.saveHistory}</button></p>
        <small>${texts.saveHistoryHint}</small>
    `;
}
