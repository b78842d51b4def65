// The recovery code: offers and reminders, and the dialogs that create, enter, replace and delete it.

import { saveBlob } from '../messages/saving.js';
import { useLive, useLoaded } from '../state/live.js';
import { client } from '../state/session.js';
import { explain } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { ActionRow, classes, Icon, IconButton, Spinner } from '../ui/basics.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { Field, Form } from '../ui/form.js';
import { copyText, showToast } from '../ui/toast.js';
import { html, useState } from '../vendor/preact.js';
import { keys } from './people.js';
import { BACKUP_POSTPONED } from './state.js';

/** @import { BackupState, Choice, Device, RecoveryCode } from '../../client/omemo.js' */

const DAY_MS = 86_400_000;
/** Safari deletes a page's storage after a week without a visit, so the first reminder comes sooner. */
const REMINDER_DAYS = [3, 30];
/** @type {Record<BackupState, keyof typeof texts>} */
const STATES = {
    none: 'backupNone',
    on: 'backupOn',
    locked: 'backupLocked',
    full: 'backupFull',
    failed: 'backupFailed',
    gone: 'backupGone',
};
/** @type {import('../texts/errors.js').Explanations} */
const ERRORS = {
    'wrong-code': 'wrongRecoveryCode',
    'no-backup': 'backupGone',
    'backup-full': 'backupFull',
    'backup-locked': 'backupLocked',
};

/** @param {BackupState | undefined} state */
const hasCode = (state) => state === 'on' || state === 'full' || state === 'failed';

/** Distrust does not stop one of the user's own devices from reading the backup. @param {string} person */
function mayReadBackup(person) {
    const state = keys().backup.get();
    return person === client().address && (hasCode(state) || state === 'locked');
}

/** @param {string} person @param {Pick<Device, 'id' | 'fingerprint'>} device @param {Choice} choice */
export async function setTrust(person, device, choice) {
    await keys().setTrust(person, device, choice);
    if (choice === 'distrusted' && mayReadBackup(person)) showToast(texts.distrustedReadsBackup);
}

/** For a list of devices. @param {{person: string, devices: readonly Device[]}} props */
export function DistrustAdvice({ person, devices }) {
    useLive(keys().backup);
    const hasDistrusted = devices.some(
        ({ trust, isWaiting }) => trust === 'distrusted' && !isWaiting,
    );
    if (!hasDistrusted || !mayReadBackup(person)) return null;
    return html`<p>${texts.distrustedReadsBackup}</p>`;
}

/** @returns {{state?: BackupState, until?: number}} */
function postponed() {
    const [state, until] = localStorage.getItem(BACKUP_POSTPONED)?.split(' ') ?? [];
    return { state: /** @type {BackupState} */ (state), until: Number(until) };
}

/** For the list of chats. */
export function BackupNote() {
    const state = useLive(keys().backup);
    const chats = useLive(keys().conversations);
    const [pause, setPause] = useState(postponed);
    if (!state || state === 'on' || (state === 'none' && chats.length === 0)) return null;
    if (pause.state === state && Date.now() < Number(pause.until)) return null;

    function postpone() {
        const until = Date.now() + REMINDER_DAYS[pause.state === state ? 1 : 0] * DAY_MS;
        localStorage.setItem(BACKUP_POSTPONED, `${state} ${until}`);
        setPause({ state, until });
    }
    const isWarning = state !== 'none' && state !== 'locked';
    return html`
        <div class=${classes('note backup-note', { warning: isWarning })} role="status">
            <${Icon} name="KeyRound" />
            <p>${texts[STATES[state]]} <${NextStep} state=${state} /></p>
            <${IconButton} icon="X" label=${texts.dismiss} onClick=${postpone} />
        </div>
    `;
}

/** @param {{state: BackupState}} props */
function NextStep({ state }) {
    /** @param {string} label @param {() => void} run */
    const link = (label, run) =>
        html`<button type="button" class="link" onClick=${run}>${label}</button>`;
    if (state === 'locked') return link(texts.enterRecoveryCode, showEnterCode);
    return hasCode(state)
        ? link(texts.recoveryCode, showBackup)
        : link(texts.createRecoveryCode, showNewCode);
}

/** The state once the server has been asked, and has all that can be saved. */
function useSavedState() {
    const { state: status } = useLive(client().status);
    const { value, error } = useLoaded(
        () =>
            keys()
                .saveBackup()
                .then(() => true),
        [status],
    );
    const state = useLive(keys().backup);
    if (error && (!state || state === 'on')) return { problem: explain(error, ERRORS) };
    return { state: value || error ? state : undefined };
}

/** For the logout dialog. */
export function BackupAdvice() {
    const { state, problem } = useSavedState();
    if (problem) return html`<p class="problem" role="alert">${texts.backupFailed}</p>`;
    if (!state) return html`<${Spinner} />`;
    return html`<p>${texts[STATES[state]]} ${state !== 'on' && html`<${NextStep} state=${state} />`}</p>`;
}

export const showBackup = () => showDialog(texts.recoveryCode, () => html`<${Overview} />`);

function Overview() {
    const { state, problem } = useSavedState();
    if (problem) return html`<p class="problem" role="alert">${problem}</p>`;
    if (!state) return html`<${Spinner} />`;

    const confirmDeletion = () =>
        confirmAction(texts.deleteBackup, texts.deleteBackupHint, () => keys().deleteBackup());
    const creation = hasCode(state) ? texts.replaceRecoveryCode : texts.createRecoveryCode;
    return html`
        <div class="encryption-text"><p>${texts[STATES[state]]}</p></div>
        <div class="section">
            ${
                state === 'locked'
                    ? html`<${ActionRow} icon="KeyRound" label=${texts.enterRecoveryCode} onClick=${showEnterCode} />`
                    : html`<${ActionRow} icon="KeyRound" label=${creation} onClick=${showNewCode} />`
            }
            ${
                (hasCode(state) || state === 'locked') &&
                html`<${ActionRow} icon="Trash2" label=${texts.deleteBackup} isDanger onClick=${confirmDeletion} />`
            }
        </div>
    `;
}

async function showNewCode() {
    const recovery = await keys().newRecoveryCode();
    showDialog(
        texts.recoveryCode,
        (close) => html`<${NewCode} recovery=${recovery} close=${close} />`,
    );
}

/** @param {{recovery: RecoveryCode, close(): void}} props */
function NewCode({ recovery: { code, activate }, close }) {
    const [replaces] = useState(hasCode(keys().backup.get()));
    const { address } = client();
    const download = () =>
        saveBlob(
            new Blob([`${address}\n${code}\n`], { type: 'text/plain' }),
            `${address}-recovery-code.txt`,
        );

    async function submit() {
        await activate();
        localStorage.removeItem(BACKUP_POSTPONED);
        close();
        showToast(texts[STATES[keys().backup.get() ?? 'on']]);
    }

    return html`
        <${Form} action=${texts.codeSaved} errors=${ERRORS} onCancel=${close} onSubmit=${submit}>
            <p>${texts.recoveryCodeHint}</p>
            <div class="fingerprint recovery-code">
                <code translate="no">${code}</code>
                <${IconButton} icon="Copy" label=${texts.copy} onClick=${() => copyText(code)} />
                <${IconButton} icon="Download" label=${texts.download} onClick=${download} />
            </div>
            ${replaces && html`<small>${texts.replaceRecoveryCodeHint}</small>`}
        <//>
    `;
}

function showEnterCode() {
    showDialog(texts.recoveryCode, (close) => html`<${EnterCode} close=${close} />`);
}

/** @param {{close(): void}} props */
export function EnterCode({ close }) {
    /** @param {Record<string, string>} values */
    async function submit({ code }) {
        const { isDamaged } = await keys().restoreBackup(code);
        localStorage.removeItem(BACKUP_POSTPONED);
        close();
        showToast(isDamaged ? texts.backupDamaged : texts.historyLoaded);
    }

    return html`
        <${Form} action=${texts.getHistory} errors=${ERRORS} onSubmit=${submit}>
            <${Field} label=${texts.recoveryCode} name="code" autocomplete="off" autocapitalize="characters" spellcheck=${false} autofocus />
            <small>${texts.lostRecoveryCode}</small>
        <//>
    `;
}
