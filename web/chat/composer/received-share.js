// Asks for the chat to which another app's files and text should go. They wait in its composer until the user sends them.

import { matchesName } from '../../client/src/messages/words.js';
import '../app.js';
import { NobodyFound, usePeople } from '../people/finder.js';
import { Person } from '../people/person.js';
import { useLive } from '../state/live.js';
import { obstacleIn } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { openChat } from '../state/route.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { Spinner } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { SearchField } from '../ui/form.js';
import { attempt, showToast } from '../ui/toast.js';
import { html, useState } from '../vendor/preact.js';
import { attach } from './attachments.js';
import { takeShare } from './share.js';

/** @import { Found } from '../people/finder.js' */
/** @import { Share } from './share.js' */

const PREVIEW_CHARACTERS = 200;

export async function showReceivedShare() {
    const share = await takeShare(caches).catch(console.warn);
    if (!share) return showToast(texts.shareLost);
    showDialog(texts.shareWith, () => html`<${Destinations} share=${share} />`, 'tall');
}

/** @param {string} address @param {Share} share */
async function putInComposer(address, { files, text }) {
    const conversation = client().conversation(address);
    if (text) await conversation.setDraft(`${conversation.draft.get()}\n${text}`.trim());
    openChat(address);
    await attach(address, files);
}

/** @param {{share: Share}} props */
function Destinations({ share }) {
    const [query, setQuery] = useState('');
    const words = query.trim();
    const { found, isLoading } = usePeople(words);
    const conversations = useLive(client().conversations);
    if (!conversations) return html`<${Spinner} />`;

    const chats = conversations.filter(({ address, name }) =>
        matchesName(nameOf(address, name), words),
    );
    const people = found.filter(
        (person) => !chats.some(({ address }) => address === person.address),
    );
    /** @type {Found[]} */
    const offered = [...chats, ...people].filter(
        ({ address }) => address.includes('@') && !obstacleIn(address),
    );
    const preview = [...share.files.map(({ name }) => name), share.text].filter(Boolean).join(', ');
    return html`
        <p class="shared"><bdi>${preview.slice(0, PREVIEW_CHARACTERS)}</bdi></p>
        <${SearchField} label=${texts.nameOrUsername} value=${query} onChange=${setQuery} />
        <div class="picker" role="group" aria-label=${texts.chats}>
            ${offered.map(
                ({ address, name, isGroup }) => html`
                <button key=${address} class="row" onClick=${() => attempt(putInComposer(address, share))}>
                    <${Person} ...${{ address, name, isGroup }} detail=${isGroup ? texts.group : undefined} />
                </button>
            `,
            )}
            ${offered.length === 0 && html`<${NobodyFound} query=${query} isLoading=${isLoading} onTry=${setQuery} />`}
        </div>
    `;
}
