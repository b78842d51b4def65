// Starts the browser client on the server that this page came from.

import { accessibility } from './plugins/accessibility.js';
import { followBookmarks } from './plugins/bookmarks.js';
import { messageBursts } from './plugins/bursts.js';
import { inputMethods } from './plugins/composition.js';
import { askBeforePlainText } from './plugins/consent.js';
import { dropRemovedContacts } from './plugins/contacts.js';
import { releaseEnterKey } from './plugins/dialog.js';
import { deleteRetractedFiles, removeLocations } from './plugins/files.js';
import { groups } from './plugins/groups.js';
import { consistentHistory } from './plugins/history.js';
import { iconColours } from './plugins/icons.js';
import { stayLoggedIn } from './plugins/login.js';
import { clearAtLogout } from './plugins/logout.js';
import { media } from './plugins/media.js';
import { pageNotifications, webPush } from './plugins/notifications.js';
import { occupants } from './plugins/occupants.js';
import { keptNames, noPublicFields, privateProfile } from './plugins/profile.js';
import { recentChats } from './plugins/recent.js';
import { remoteMediaOnRequest } from './plugins/remote.js';
import { reports } from './plugins/reports.js';
import { resendMessages } from './plugins/resend.js';
import { firstSteps } from './plugins/start.js';
import { silentToStrangers } from './plugins/strangers.js';
import { texts } from './plugins/texts.js';
import { unreadableMessages } from './plugins/unreadable.js';
import { limitVCardRequests } from './plugins/vcards.js';

/** @type {{domain: string, registration: boolean, omemo: boolean, sign_in: string?, uploads: string[]}} */
const server = await (await fetch('server.json')).json();
const ownOrigins = [location.origin, ...server.uploads];
const body = location.hash.match(/login=[\w-]+/)?.[0];
const trustChoice = location.hash.match(/&trusted=(\w+)/)?.[1];
const handedOver = await fetch('login', { method: 'POST', body });
/** @type {{jid?: string, password?: string, room?: string}} The login from the invitation page or the identity provider. */
const login = handedOver.status === 200 ? await handedOver.json() : {};

const signIn = document.getElementById('heading').content.querySelector('.sign-in');
if (server.sign_in) Object.assign(signIn, { href: server.sign_in, textContent: texts.signIn });
else signIn.remove();

/**
 * Replaces one of Converse's own elements, which show its branding and load images from its website.
 * @param {string} name
 * @param {string} content
 */
function replace(name, content) {
    customElements.define(name, class extends HTMLElement {
        connectedCallback() {
            this.replaceChildren(document.getElementById(content).content.cloneNode(true));
            this.querySelectorAll('[data-domain]').forEach((one) => one.append(server.domain));
            this.querySelector(`[data-omemo="${!server.omemo}"]`)?.remove();
        }
    });
}

replace('converse-brand-logo', 'heading');
replace('converse-controlbox-navbar', 'nothing');
replace('converse-footer', 'footer');

/** @type {URL} */
const socket = new URL('../ws', location.href);
socket.protocol = socket.protocol === 'http:' ? 'ws:' : 'wss:';

// Import Converse only now, because it checks for these elements when it loads.
const { default: converse } = await import('./converse/converse.min.js');

// Left to itself, Converse would tell the OMEMO library to look for its WebAssembly file beside this page.
if (server.omemo) {
    globalThis.__WASM_BASE__ = new URL('converse/', location.href).href;
    globalThis.libomemo = await import('./converse/libomemo.esm.min.js');
}

// A reloaded page resumes its session. Converse stores only the bare JID and generates a new resource, and a stanza from that
// resource would close the resumed stream. So the full JID is put into its storage before it starts. Once connected, Converse
// stores its own value again, for other windows.
const ADDRESS = 'conversejs-session-jid';
if (login.jid) localStorage.removeItem(ADDRESS);
const account = localStorage.getItem(ADDRESS)?.split('/')[0];
const session = sessionStorage.getItem(ADDRESS);
if (account) {
    localStorage.setItem(ADDRESS, session?.startsWith(`${account}/`) ? session : account);
}
converse.plugins.add('same-resource', {
    initialize() {
        const keep = () => sessionStorage.setItem(ADDRESS, this._converse.session.get('jid'));
        this._converse.api.listen.on('connected', keep);
        this._converse.api.listen.on('reconnected', keep);
    },
});

// Converse would accept the server's defaults, which make a new room public and temporary. This runs only if the user has just
// created the room, and while it is still locked. OMEMO needs the members' addresses.
const NEW_GROUP = {
    membersonly: true,
    persistentroom: true,
    publicroom: false,
    whois: 'anyone',
    // Converse removes `muc#roomconfig_` from the middle of a field's name too.
    'x-hidehistory': true,
    'x-openhistory': true,
};
converse.plugins.add('private-groups', {
    dependencies: ['converse-muc'],
    overrides: {
        ChatRoom: {
            async onOwnPresence(presence) {
                if (presence.codes.includes('201')) {
                    this.set({ auto_configure: true, roomconfig: { ...NEW_GROUP, ...this.get('roomconfig') } });
                }
                await this.__super__.onOwnPresence.call(this, presence);
                if (!presence.codes.includes('201')) return;
                this.get('invitees')?.forEach((jid) => this.directInvite(jid));
                this.save({ invitees: null });
            },
        },
    },
});

converse.plugins.add('eider', {
    initialize() {
        // The invitation page's box applies only to its own login, because the fragment can outlast that.
        if (login.jid && trustChoice) this._converse.state.config.save({ trusted: trustChoice === 'true' });
        accessibility();
        inputMethods();
        stayLoggedIn(this._converse);
        resendMessages(this._converse);
        firstSteps(this._converse);
        followBookmarks(this._converse);
        dropRemovedContacts(this._converse);
        releaseEnterKey(this._converse);
        messageBursts(this._converse);
        consistentHistory(this._converse);
        media(this._converse);
        remoteMediaOnRequest(this._converse, ownOrigins);
        removeLocations(this._converse);
        askBeforePlainText(this._converse);
        deleteRetractedFiles(this._converse);
        iconColours(this._converse);
        occupants(this._converse);
        keptNames(this._converse);
        noPublicFields(this._converse);
        privateProfile(this._converse);
        silentToStrangers(this._converse);
        groups(this._converse, login.room);
        limitVCardRequests(this._converse);
        pageNotifications(this._converse);
        webPush(this._converse);
        recentChats(this._converse);
        reports(this._converse);
        unreadableMessages(this._converse, server.omemo);
        clearAtLogout(this._converse);
    },
});

// The keyboards of phones add a space after a completed word.
document.addEventListener('submit', (event) => {
    const name = event.target.querySelector('#converse-login-jid');
    if (name) name.value = name.value.trim();
}, { capture: true });

converse.initialize({
    allow_registration: server.registration,
    assets_path: new URL('converse', location.href).href,
    authentication: 'login',
    auto_reconnect: true,
    // By default, the form for adding a contact fetches a list of providers from xmpp.net.
    autocomplete_providers_url: '',
    // The library for encryption is under the GPL, and only there if the operator has added it.
    blacklisted_plugins: server.omemo ? [] : ['converse-omemo', 'converse-omemo-views'],
    dark_theme: 'eider',
    default_domain: server.domain,
    discover_connection_methods: false,
    embed_3rd_party_media_players: false,
    hide_muc_participants: matchMedia('(max-width: 768px)').matches,
    // By default, contacts and groups are told since when the user has not touched the page.
    idle_presence_timeout: 0,
    jid: login.jid,
    // By default, every room name that a user types is sent to search.jabber.network. An empty value would hide the input field.
    muc_search_service: server.domain,
    notify_all_room_messages: true,
    password: login.password,
    play_sounds: false,
    registration_domain: server.domain,
    // This decides whether a message's menu offers to show or to hide its media. plugins/remote.js decides what is loaded.
    render_media: ownOrigins.map((origin) => new URL(origin).hostname),
    show_background: false,
    show_desktop_notifications: false,
    show_self_in_roster: false,
    theme: 'eider',
    view_mode: 'fullscreen',
    websocket_url: socket.href,
    whitelisted_plugins: ['same-resource', 'private-groups', 'eider'],
});
