// Web Push (XEP-0357): `chat.push`.

import { xml } from '../vendor/xmpp.js';
import { domainOf } from './protocol/address.js';
import * as ns from './protocol/ns.js';
import { form } from './protocol/xml.js';
import { Job } from './tasks.js';

/** @param {import('./session.js').Session} session @returns {import('../api.js').Push} */
export function pushActions(session) {
    /** @type {Record<string, string | undefined> | undefined} */
    let enabled;
    const service = { xmlns: ns.PUSH, jid: domainOf(session.account) };
    /** @param {typeof enabled} fields */
    async function register(fields) {
        const connection = await session.connected();
        // It would follow the logout's `<disable/>`, and stay for good.
        if (fields && session.isLoggingOut) return;

        const attrs = { ...service, node: session.storage.device.get()?.tag };
        await connection.request('set', fields ? xml('enable', attrs, form(fields)) : xml('disable', attrs));
        enabled = fields;
    }
    const renewal = new Job(session, async () => enabled && register(enabled));
    session.online.on(() => renewal.schedule());

    return {
        key: async () => (await session.request('get', xml('vapid', { xmlns: ns.EIDER_PUSH })))?.text() ?? '',
        enable: ({ endpoint, keys }) => register({ service: 'webpush', endpoint, p256dh: keys?.p256dh, auth: keys?.auth }),
        async disable(node) {
            await (node ? session.request('set', xml('disable', { ...service, node })) : register(undefined));
        },
    };
}
