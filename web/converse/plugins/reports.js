// Lets the user report a message to the host's administrators (XEP-0377), which Converse cannot do.

import { request } from './common.js';
import { texts } from './texts.js';

/** @typedef {import('./common.js').Model} Model */

/** @param {import('./common.js').Converse} converse */
export function reports(converse) {
    const {
        api,
        env: { stx },
    } = converse;

    /** @param {{sender: string, archive: string, id: string}} message */
    async function report({ sender, archive, id }) {
        if (!(await api.confirm(texts.report, texts.reportQuestion))) return;
        const isSent = await request(
            converse,
            'set',
            stx`
            <block xmlns="urn:xmpp:blocking">
                <item jid="${sender}">
                    <report xmlns="urn:xmpp:reporting:1" reason="urn:xmpp:reporting:abuse">
                        <stanza-id xmlns="urn:xmpp:sid:0" by="${archive}" id="${id}"/>
                    </report>
                </item>
            </block>`,
        );
        api.alert(
            isSent ? 'info' : 'error',
            texts.report,
            isSent ? texts.reported : texts.reportFailed,
        );
    }

    api.listen.on(
        'getMessageActionButtons',
        (/** @type {{model: Model}} */ { model }, /** @type {object[]} */ buttons) => {
            // In a room, and in private messages through it, the sender's address ends with a nickname.
            const from = model.get('from') ?? '';
            const [bare, isRoom] = [from.split('/')[0], model.get('type') === 'groupchat'];
            const sender = converse.state.chatboxes.get(bare)?.occupants ? from : bare;
            const archive = isRoom ? bare : (converse.session.get('bare_jid') ?? '');
            const id = model.get(`stanza_id ${archive}`);
            if (!id || model.get('sender') === 'me' || (isRoom && from === bare)) return buttons;
            const look = {
                i18n_text: texts.report,
                button_class: 'chat-msg__action-report',
                icon_class: 'fas fa-gavel',
            };
            return [
                ...buttons,
                { name: 'report', handler: () => report({ sender, archive, id }), ...look },
            ];
        },
    );
}
