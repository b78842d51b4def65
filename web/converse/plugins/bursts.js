// Keeps the page usable when many messages arrive at once. Converse would create a new chat once for each of them, change
// their order, and render the chat again after each.

/**
 * @typedef {object} ChatContent
 * @property {import('./common.js').Chat} model
 * @property {number} window_top
 * @property {number} window_bottom
 */

/** The number of messages that Converse renders. */
const WINDOW_SIZE = 100;
const QUIET_MS = 50;
const DELAY_MAX_MS = 1500;

/** @param {import('./common.js').Converse} converse */
export function messageBursts({ api, exports }) {
    const handle = exports.handleMessageStanza;
    /** @type {Map<string | undefined, Promise<unknown>>} The last message of each sender. */
    const queues = new Map();
    exports.handleMessageStanza = async (stanza) => {
        const sender = stanza.getAttribute('from')?.split('/')[0];
        const handled = Promise.resolve(queues.get(sender))
            .then(() => handle(stanza))
            .catch(console.error);
        queues.set(sender, handled);
        await handled;
        if (queues.get(sender) === handled) queues.delete(sender);
    };

    const create = api.chatboxes.create;
    /** @type {Map<string, Promise<unknown>>} */
    const creating = new Map();
    api.chatboxes.create = async (jid, ...rest) => {
        if (!creating.has(jid))
            creating.set(
                jid,
                create(jid, ...rest).finally(() => creating.delete(jid)),
            );
        return creating.get(jid);
    };

    // Each change of this counter redraws the sidebar and the tab's icon.
    const countUnread = exports.ChatBox.prototype.incrementUnreadMsgsCounter;
    /** @type {Map<import('./common.js').Chat, number>} */
    const uncounted = new Map();
    exports.ChatBox.prototype.incrementUnreadMsgsCounter = function (message) {
        const waiting = uncounted.get(this);
        uncounted.set(this, waiting === undefined ? 0 : waiting + 1);
        if (waiting !== undefined) return;
        countUnread.call(this, message);
        setTimeout(() => {
            if (this.isHidden())
                this.save({
                    num_unread: Number(this.get('num_unread')) + (uncounted.get(this) ?? 0),
                });
            uncounted.delete(this);
        }, QUIET_MS);
    };

    const content = api.elements.registry['converse-chat-content'].prototype;
    const scheduleUpdate = content.scheduleUpdate;
    /** @this {Element & ChatContent} */
    content.scheduleUpdate = async function () {
        const { messages } = this.model;
        const list = this.querySelector('.chat-content__messages');
        const end = Date.now() + DELAY_MAX_MS;
        for (let count = -1; list && count !== messages.length && Date.now() < end;) {
            count = messages.length;
            await new Promise((resolve) => setTimeout(resolve, QUIET_MS));
        }
        // Converse takes a short list for one that is scrolled to its top, and would show the oldest messages.
        if (!list?.scrollTop) {
            this.window_bottom = messages.length - 1;
            this.window_top = Math.max(0, this.window_bottom - WINDOW_SIZE);
        }
        scheduleUpdate.call(this);
    };
}
