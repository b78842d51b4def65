// An app's own pubsub nodes (XEP-0060): `chat.pubsub`.

import { xml } from '../vendor/xmpp.js';
import { ChatError, logUnexpected } from './errors.js';
import { Value } from './live.js';
import { randomId } from './platform.js';
import { normalise } from './protocol/address.js';
import { eventOf, pubsub } from './protocol/items.js';
import * as ns from './protocol/ns.js';
import { form, fromPlain, toPlain } from './protocol/xml.js';
import { Job } from './tasks.js';

/** @import * as api from '../api.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Connection } from './protocol/connection.js' */

const ITEMS_MAX = 100;
/** The access models other than `open`. The first is that of a new node. */
const PRIVATE_MODELS = ['whitelist', 'authorize', 'presence', 'roster'];

/** @implements {api.Pubsub} */
export class Pubsub {
    #session;
    /** The open views. Those of one node share a subscription on the server. @type {Set<{to: string, node: string}>} */
    #views = new Set();

    /** @param {import('./session.js').Session} session */
    constructor(session) {
        this.#session = session;
    }

    /** @param {string} node @param {api.XmlElement} payload @param {{id?: string, service?: string, public?: boolean}} options */
    async publish(node, payload, { id = randomId(), service, public: isPublic } = {}) {
        const item = xml('publish', { node }, xml('item', { id }, fromPlain(payload)));
        const to = await this.#service(service);
        const isPep = to.includes('@');
        /** @param {Element[]} children */
        const send = (...children) => this.#session.request('set', pubsub(...children), to);
        /** @param {string} model @param {string} name The element's name. */
        const settings = (model, name, type = name) =>
            xml(
                name,
                {},
                form({ FORM_TYPE: `${ns.PUBSUB}#${type}`, 'pubsub#access_model': model }),
            );

        // The nodes of an account are for its contacts by default.
        if (!isPublic && to === this.#session.account) return send(item).then(() => id);

        // The options are also a precondition (§7.1.5), so the server itself keeps a private item out of an open node.
        for (const model of isPublic ? ['open'] : PRIVATE_MODELS) {
            try {
                await send(item, settings(model, 'publish-options'));
            } catch (error) {
                const code = error instanceof ChatError && error.code;
                if (code === 'item-not-found')
                    await send(
                        xml('create', { node }),
                        settings(model, 'configure', 'node_config'),
                    );
                else if (code !== 'conflict') throw error;
                else if (!isPublic && !isPep) continue;
                await send(item);
            }
            return id;
        }
        throw new ChatError(
            'conflict',
            `The node ${node} is open to anybody, or full. Pass { public: true } for an open node, or change its settings.`,
        );
    }

    /** @param {string} node @param {{service?: string}} options */
    async open(node, { service } = {}) {
        const session = this.#session;
        const to = await this.#service(service);
        const view = { to, node };
        const items = new Value(/** @type {api.PubsubItem[]} */ ([]));
        /** The changes since the items were requested. @type {Element[] | undefined} */
        let meanwhile;
        /** @param {Connection} connection */
        const load = async (connection) => {
            if (!this.#views.has(view)) return;
            await connection.request(
                'set',
                pubsub(xml('subscribe', { node, jid: connection.fullAddress })),
                to,
            );
            meanwhile = [];
            const result = await connection.request(
                'get',
                pubsub(xml('items', { node, max_items: ITEMS_MAX })),
                to,
            );
            items.set(
                [...(result?.getChild('items')?.getChildren('item') ?? []), ...meanwhile].reduce(
                    applyChange,
                    [],
                ),
            );
            meanwhile = undefined;
        };
        const reload = new Job(session, load);
        const subscriptions = [
            session.online.on(() => reload.schedule()),
            session.stanzas.on((stanza) => {
                const event = stanza.getChild('event', ns.EVENT)?.getChildElements()[0];
                if ((stanza.attrs.from ?? session.account) !== to || event?.attrs.node !== node)
                    return;
                const changes = eventOf(stanza, node)?.getChildElements() ?? [event];
                meanwhile?.push(...changes);
                items.set(changes.reduce(applyChange, items.get()));
            }),
        ];
        const close = async () => {
            for (const unsubscribe of subscriptions) unsubscribe();
            this.#views.delete(view);
            if ([...this.#views].some((other) => other.to === to && other.node === node)) return;
            const request = pubsub(
                xml('unsubscribe', { node, jid: session.connection?.fullAddress }),
            );
            await session.connection?.request('set', request, to).catch(logUnexpected);
        };

        this.#views.add(view);
        await session
            .connected()
            .then(load)
            .catch((error) => close().then(() => Promise.reject(error)));
        return { get: items.get, subscribe: items.subscribe, close };
    }

    /** @param {string} [named] */
    async #service(named) {
        await this.#session.connected();
        const service = named ?? this.#session.services?.pubsub;
        if (!service) throw new ChatError('unsupported', 'The server has no pubsub service.');
        return normalise(service);
    }
}

/** @param {api.PubsubItem[]} items @param {Element} change @returns {api.PubsubItem[]} */
function applyChange(items, change) {
    if (change.is('purge') || change.is('delete')) return [];
    const { id = '' } = change.attrs;
    const others = items.filter((item) => item.id !== id);
    const [payload] = change.getChildElements();
    return change.is('item')
        ? [...others, { id, payload: payload && toPlain(payload) }].slice(-ITEMS_MAX)
        : others;
}
