// Reads the messages of a call (XEP-0353), and sums them up for its row in the history.

import * as ns from '../protocol/ns.js';

/** @import { CallSummary } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { MessageRecord } from './record.js' */

/**
 * @typedef {object} CallStep A message that follows the proposal.
 * @property {'call'} kind
 * @property {string} target The call's id.
 * @property {string} step The name of its element.
 * @property {string} [reason] A condition of XEP-0166 §7.4.
 * @property {boolean} isTieBreak
 * @property {number} [seconds] For how long the sender was connected. Only this library states that.
 */

const UNANSWERED_MS = 29_000;
const STEPS = ['proceed', 'reject', 'retract', 'finish'];
const LISTED_OUTCOMES = /** @type {const} */ (['answered', 'declined', 'busy', 'missed']);
/** With any other reason, the call has never been connected. */
const REASONS_AFTER_TALK = [undefined, 'success', 'expired', 'gone', 'connectivity-error'];

/** Jingle also proposes file transfers, which have no media. @param {Element} stanza @returns {CallSummary | undefined} */
export function readProposal(stanza) {
    const proposal = stanza.getChild('propose', ns.CALLS);
    const media = proposal?.getChildren('description', ns.RTP).map(({ attrs }) => attrs.media);
    const id = proposal?.attrs.id;
    if (!id || !media?.length || stanza.attrs.type === 'groupchat') return undefined;
    return { id, isVideo: media.includes('video') };
}

/** @param {Element} stanza @returns {CallStep | undefined} */
export function readCallStep(stanza) {
    const element = STEPS.map((name) => stanza.getChild(name, ns.CALLS)).find(Boolean);
    if (!element?.attrs.id || stanza.attrs.type === 'groupchat') return undefined;
    const seconds = element.getChildText('seconds', ns.EIDER_CLIENT) ?? '';
    return {
        kind: 'call',
        target: element.attrs.id,
        step: element.getName(),
        reason: reasonIn(element),
        isTieBreak: Boolean(element.getChild('tie-break')),
        ...(/^\d{1,9}$/.test(seconds) && { seconds: Number(seconds) }),
    };
}

/** Whether somebody has written it. Only such a message shows whether a chat is encrypted. @param {MessageRecord} record */
export const isWritten = (record) =>
    record.kind === 'message' && !record.target && record.content.unsupported !== 'call';

/** Adds the outcome that the conversation list states. @param {MessageRecord | undefined} record @param {string} [name] */
export function withListedOutcome(record, name) {
    const outcome = LISTED_OUTCOMES.find((one) => one === name);
    if (!outcome || record?.kind !== 'message' || !record.content.call) return record;
    return { ...record, content: { ...record.content, call: { ...record.content.call, outcome } } };
}

/** @param {Element} parent */
export const reasonIn = (parent) =>
    parent
        .getChild('reason')
        ?.getChildElements()
        .find((child) => !child.is('text'))
        ?.getName();

/** Conversations rejects a call by itself after 30 seconds. @param {MessageRecord & CallStep} record @param {number} proposedAt */
export const hasRungOut = ({ step, reason, time }, proposedAt) =>
    step === 'reject' && !reason && time - proposedAt >= UNANSWERED_MS;

/**
 * Returns nothing for a call that has given way to one that crossed it. Only the caller can retract, and only the callee answer.
 * @param {CallSummary} call
 * @param {MessageRecord} proposal
 * @param {(MessageRecord & CallStep)[]} records
 * @returns {CallSummary | undefined}
 */
export function withOutcome(call, { author: caller, time }, records) {
    const steps = records.filter(
        ({ step, author }) => step === 'finish' || (step === 'retract') === (author === caller),
    );
    if (steps.some(({ isTieBreak }) => isTieBreak)) return undefined;

    const answer = steps.find(({ step }) => step === 'proceed' || step === 'reject');
    if (!answer) return steps.length > 0 ? { ...call, outcome: 'missed' } : call;
    if (hasRungOut(answer, time)) return { ...call, outcome: 'missed' };
    if (answer.step === 'reject')
        return { ...call, outcome: answer.isAutomatic ? 'busy' : 'declined' };

    const ends = steps.filter(({ step }) => step === 'finish' || step === 'retract');
    const talks = ends.filter(
        ({ step, reason }) => step === 'finish' && REASONS_AFTER_TALK.includes(reason),
    );
    if (talks.length === 0) return { ...call, outcome: ends.length > 0 ? 'failed' : 'answered' };

    // The archive's times include the wait for a lost connection, and the side that stays on needs some seconds to notice.
    const archived = Math.max(0, Math.round((talks[0].time - answer.time) / 1000));
    const seconds = talks.reduce((least, one) => Math.min(least, one.seconds ?? least), archived);
    return { ...call, outcome: 'answered', seconds };
}
