// Where the user writes, replies, edits and attaches.

import { isEqual } from '../../client/src/live.js';
import { useTypingAnywhere } from '../conversation/keyboard.js';
import { askBeforeSending, consentIn, refreshMark } from '../encryption/consent.js';
import { ComposerNotes, LockButton } from '../encryption/signs.js';
import { isEncrypted, useEncryption } from '../encryption/state.js';
import { confirmDeletion, isEditable } from '../messages/actions.js';
import { SEND_OPTIONS } from '../messages/forward.js';
import { captionOf } from '../messages/media.js';
import { keepOutgoingPhoto } from '../messages/outgoing-photos.js';
import { Quotation } from '../messages/quotation.js';
import { useLayer } from '../state/layers.js';
import { useLive } from '../state/live.js';
import { client, summaryOf, useWhenOnline } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { Icon, IconButton } from '../ui/basics.js';
import { FileButton } from '../ui/form.js';
import { isTouchScreen } from '../ui/input.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { addToTray, attach, takeFiles, trayOf } from './attachments.js';
import { useDraft } from './draft.js';
import { DropTarget, FileTray } from './files.js';
import { beginEdit, intentOf, textOfEdit } from './intent.js';
import { findMentions } from './mentions.js';
import { Recorder } from './recorder.js';
import { TextField } from './text-field.js';

/** @import { Content, Message, Timeline } from '../../client/api.js' */
/** @import { Chosen } from './attachments.js' */
/** @import { Intent } from './intent.js' */

/** @typedef {{address: string, timeline: Timeline, onShowNewest(): void}} ComposerProps */

/** A private group works before its invitation is answered, and writing there is an answer. @param {string} address */
function acceptInvitation(address) {
    const { groups } = client();
    const isInvited =
        summaryOf(address).isGroup &&
        groups.invitations.get().some(({ group }) => group === address);
    if (isInvited) groups.join(address).catch(console.warn);
}

/** The text and the files. Whatever the outbox refuses comes back. @param {ComposerProps} props */
function useContent({ address, timeline, onShowNewest }) {
    const conversation = client().conversation(address);
    const intents = intentOf(address);
    const intent = useLive(intents);
    const draft = useDraft(conversation);
    const isEdit = intent?.kind === 'edit';
    const { text, chosen, setText } = isEdit ? textOfEdit(intent) : draft;
    const trimmed = text.trim();
    const mentions = () => findMentions(text, chosen, address);

    /** @param {Content & {attachment?: Chosen}} content */
    async function queue(content) {
        const { attachment } = content;
        // The tray has removed the metadata already, unless the user wants the originals.
        const queued = conversation
            .send(content, { ...SEND_OPTIONS, ...consentIn(address), keepsMetadata: true })
            .then((key) => attachment && keepOutgoingPhoto(key, attachment));
        if (await attempt(queued)) return;
        if (content.text) draft.setText(content.text, content.mentions);
        if (attachment) addToTray(address, attachment);
    }

    /** The text follows the last file, so that it does not divide an album. */
    function send() {
        /** @type {(Content & {attachment?: Chosen})[]} */
        const contents = takeFiles(address).map((attachment) => ({ attachment }));
        if (trimmed) contents.push({ ...contents.pop(), text: trimmed, mentions: mentions() });
        if (contents.length === 0) return;

        contents[0].replyTo = intent?.message;
        if (text) setText('');
        intents.set(undefined);
        onShowNewest();
        contents.forEach(queue);
        acceptInvitation(address);
    }

    /** @param {Message} message */
    async function save(message) {
        // An edit would leave the old text in the archives. Only a caption that is a message of its own can go without its file.
        if (!trimmed) return confirmDeletion([message], message.file && texts.deleteFileHint);
        const content = { mentions: mentions(), ...consentIn(address) };
        const isSame = trimmed === message.text && isEqual(chosen, message.mentions);
        if (isSame || (await attempt(conversation.edit(message, trimmed, content))))
            intents.set(undefined);
    }

    async function submit() {
        const { files, preparations } = trayOf(address).get();
        if (preparations > 0 || !(trimmed || isEdit || files.length > 0)) return;
        const answer = askBeforeSending(address, timeline.get().messages);
        if (answer && !(await answer)) return;
        await (isEdit ? save(intent.message) : send());
    }

    return { intent, isEdit, text, chosen, setText, submit };
}

/** @param {ComposerProps} props */
export function Composer(props) {
    const { address, timeline } = props;
    const { intent, isEdit, text, chosen, setText, submit } = useContent(props);
    const { files, preparations } = useLive(trayOf(address));
    const { messages } = useLive(timeline);
    const [isRecording, setRecording] = useState(false);
    const field = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
    const latestSubmit = useRef(submit);
    latestSubmit.current = submit;
    useTypingAnywhere(field);
    useWhenOnline(async () => refreshMark(address));
    useLayoutEffect(() => void refreshMark(address), [text]);

    const cancel = () => intentOf(address).set(undefined);
    // Back leaves the chat, where a reply, an edit and a recording wait for the user.
    useLayer(Boolean(intent), cancel, { ignoresBack: true });
    useLayer(isRecording, () => setRecording(false), { ignoresBack: true });
    const subject =
        intent && (messages.find(({ key }) => key === intent.message.key) ?? intent.message);
    useLayoutEffect(() => void (subject?.retracted && cancel()), [subject]);
    useLayoutEffect(() => {
        if (intent || !isTouchScreen()) field.current?.focus();
    }, [intent?.kind, intent?.message, files, isRecording]);

    function editLast() {
        const message = messages.filter(isEditable).at(-1);
        if (message) beginEdit(message);
    }

    const onFiles = (/** @type {File[]} */ added) => attach(address, added);
    const isEmpty = !text.trim() && files.length === 0 && preparations === 0 && !isEdit;
    const keys = {
        Enter: !isTouchScreen() && submit,
        ArrowUp: isEmpty && !intent && editLast,
    };
    useEncryption();
    const placeholder =
        files.length > 0 ? texts.caption : texts[isEncrypted(address) ? 'encrypted' : 'message'];
    const editor = html`
        <div class="composer-row">
            <div class="composer-box">
                <${TextField} onChange=${setText} ...${{ address, text, chosen, placeholder, field, keys }} />
                <${LockButton} address=${address} />
                ${!isEdit && html`<${FileButton} icon="Paperclip" label=${texts.attach} multiple onFiles=${onFiles} />`}
            </div>
            ${
                isEmpty
                    ? html`<${IconButton} icon="Mic" label=${texts.record} look="primary" onClick=${() => setRecording(true)} />`
                    : html`<${SendButton} isEdit=${isEdit} disabled=${preparations > 0} onClick=${submit} />`
            }
        </div>
    `;
    const recorder = {
        address,
        onSend: () => latestSubmit.current(),
        onClose: () => setRecording(false),
    };

    return html`
        <div class="composer">
            <${ComposerNotes} address=${address} messages=${messages} />
            ${intent && html`<${IntentBar} kind=${intent.kind} message=${subject} messages=${messages} onCancel=${cancel} />`}
            <${FileTray} address=${address} />
            ${isRecording ? html`<${Recorder} ...${recorder} />` : editor}
        </div>
        <${DropTarget} address=${address} />
    `;
}

/** It does not take the focus, so that a phone's keyboard stays open. @param {{isEdit: boolean}} props */
function SendButton({ isEdit, ...attributes }) {
    return html`
        <${IconButton}
            icon=${isEdit ? 'Check' : 'SendHorizontal'}
            label=${isEdit ? texts.save : texts.send}
            look="primary"
            onMouseDown=${(/** @type {Event} */ event) => event.preventDefault()}
            ...${attributes}
        />
    `;
}

/** @param {Intent & {messages: readonly Message[], onCancel(): void}} props */
function IntentBar({ kind, message, messages, onCancel }) {
    const quotation = {
        message,
        caption: captionOf(message, messages)?.text,
        title: kind === 'edit' && texts.editMessage,
    };
    return html`
        <div class="intent">
            <${Icon} name=${kind === 'edit' ? 'Pencil' : 'Reply'} label=${texts[kind]} />
            <div class="quote"><${Quotation} ...${quotation} /></div>
            <${IconButton} icon="X" label=${texts.cancel} onClick=${onCancel} />
        </div>
    `;
}
