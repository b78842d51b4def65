// Offers the first steps, in the sidebar and where no chat is open: invite somebody, find a person, or start a group.

import { addToSidebar, onConnected, request } from './common.js';
import { showDialog } from './dialog.js';
import { searchMessages, searchPeople } from './search.js';
import { texts } from './texts.js';

/** @typedef {import('./common.js').Converse} Converse */

const COMMANDS = 'http://jabber.org/protocol/commands';
const INVITE = 'urn:xmpp:invite#invite';

/** @param {Converse} converse */
async function invite(converse) {
    const { html, stx } = converse.env;
    const command = stx`<command xmlns="${COMMANDS}" node="${INVITE}" action="execute"/>`;
    const reply = await request(converse, 'set', command, converse.session.get('domain'));
    const link = reply?.querySelector('field[var="landing-url"] value')?.textContent;
    if (!link) return showDialog(converse, texts.invite, html`<p>${texts.inviteFailed}</p>`);
    const status = Object.assign(document.createElement('p'), { role: 'status' });
    const copy = () =>
        navigator.clipboard.writeText(link).then(() => status.replaceChildren(texts.copied));
    return showDialog(
        converse,
        texts.invite,
        html`
        <p>${texts.sendLink}</p><p class="invitation">${link}</p>
        <button class="btn btn-primary" @click=${copy}>${texts.copy}</button>${status}`,
    );
}

/**
 * Converse's own form derives the address from the name. That fails for names without Latin letters, and for taken ones.
 * @param {Converse} converse
 */
function startGroup(converse) {
    const {
        api,
        env: { html, u },
        state,
    } = converse;
    /** @param {Event & {target: HTMLFormElement}} event */
    async function create(event) {
        event.preventDefault();
        const form = new FormData(event.target);
        dialog.close();
        const service = await u.muc.getDefaultMUCService();
        if (!service) return api.alert('error', texts.startGroup, texts.failed);
        const name = String(form.get('name')).trim();
        const settings = { name, roomconfig: { roomname: name }, invitees: form.getAll('member') };
        await api.rooms.open(`${crypto.randomUUID().slice(-12)}@${service}`, settings, true);
    }
    const contacts = state.roster?.map(
        (contact) => html`
        <label><input type="checkbox" name="member" value=${contact.get('jid')}> <bdi>${contact.getDisplayName()}</bdi></label>`,
    );
    const dialog = showDialog(
        converse,
        texts.startGroup,
        html`<form @submit=${create}>
        <label>${texts.groupName}<input class="form-control" name="name" maxlength="100" pattern=".*\\S.*" required></label>
        ${contacts?.length ? html`<fieldset><legend>${texts.members}</legend>${contacts}</fieldset>` : ''}
        <button class="btn btn-primary">${texts.startGroup}</button>
    </form>`,
    );
}

/** @param {Converse} converse */
export function firstSteps(converse) {
    const {
        api,
        env: { html, render, stx },
    } = converse;
    const menu = Object.assign(document.createElement('div'), { className: 'actions' });
    const welcome = Object.assign(document.createElement('div'), { className: 'welcome' });
    /** @type {(text: string, action: (converse: Converse) => unknown) => object} */
    const button = (text, action) =>
        html`<button class="action" @click=${() => action(converse)}>${text}</button>`;
    addToSidebar(converse, menu);
    onConnected(converse, async () => {
        const host = converse.session.get('domain');
        const list = stx`<query xmlns="http://jabber.org/protocol/disco#items" node="${COMMANDS}"/>`;
        const mayInvite = (await request(converse, 'get', list, host))?.querySelector(
            `item[node="${INVITE}"]`,
        );
        const steps = html`${mayInvite ? button(texts.invite, invite) : ''}
            ${button(texts.findPerson, searchPeople)}${button(texts.startGroup, startGroup)}`;
        render(
            html`${steps}${button(texts.findMessages, searchMessages)}
            <a class="action" href="../account?host=${host}" target="_blank" rel="noopener">${texts.account}</a>`,
            menu,
        );
        render(
            html`<img src="icon.svg" alt="" width="56" height="56"><h2>${texts.welcome}</h2>${steps}`,
            welcome,
        );
        document.getElementById('conversejs')?.append(welcome);
    });
    // Converse would take a name for a user name, and open a chat with an address that does not exist.
    const newChat = api.elements.registry['converse-new-chat-modal'].prototype;
    const openAddress = newChat.startChatFromForm;
    /** @param {Event & {target: HTMLFormElement}} event */
    newChat.startChatFromForm = function (event) {
        const typed = String(new FormData(event.target).get('jid'));
        if (typed.includes('@')) return openAddress.call(this, event);
        event.preventDefault();
        this.close();
        searchPeople(converse, typed);
    };
}
