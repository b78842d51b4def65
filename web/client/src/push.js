// Push notifications (XEP-0357): `chat.push`.

import { xml } from '../vendor/xmpp.js';
import { invalid } from './errors.js';
import { domainOf } from './protocol/address.js';
import * as ns from './protocol/ns.js';
import { form } from './protocol/xml.js';
import { Job } from './tasks.js';

/** @param {Parameters<import('../api.js').Push['enable']>[0]} target */
function fieldsOf(target) {
    if (!('service' in target)) {
        return {
            service: 'webpush',
            endpoint: target.endpoint,
            p256dh: target.keys?.p256dh,
            auth: target.keys?.auth,
        };
    }
    const { service, token, silent, sandbox } = target;
    if (!service || !token || typeof token !== 'string')
        throw invalid('A push registration needs a service and a token.');
    return {
        service,
        device_id: token,
        silent: silent ? 'true' : undefined,
        mode: sandbox ? 'dev' : undefined,
    };
}

/**
 * @param {import('./session.js').Session} session
 * @param {import('./live.js').Value<boolean | undefined>} hasPush
 * @returns {import('../api.js').Push}
 */
export function pushActions(session, hasPush) {
    /** @type {Record<string, string | undefined> | undefined} */
    let enabled;
    const service = { xmlns: ns.PUSH, jid: domainOf(session.account) };
    /** @param {typeof enabled} fields */
    async function register(fields) {
        const connection = await session.connected();
        // It would follow the logout's `<disable/>`, and stay for good.
        if (fields && session.isLoggingOut) return;

        const attrs = { ...service, node: session.storage.device.get()?.tag };
        await connection.request(
            'set',
            fields ? xml('enable', attrs, form(fields)) : xml('disable', attrs),
        );
        enabled = fields;
        hasPush.set(Boolean(fields));
    }
    const renewal = new Job(session, async () => enabled && register(enabled));
    session.online.on(() => renewal.schedule());

    return {
        key: async () =>
            (await session.request('get', xml('vapid', { xmlns: ns.EIDER_PUSH })))?.text() ?? '',
        enable: async (target) =>
            register({
                ...fieldsOf(target),
                known_callers: session.options.calls ? 'true' : undefined,
            }),
        async disable(node) {
            await (node
                ? session.request('set', xml('disable', { ...service, node }))
                : register(undefined));
        },
    };
}
