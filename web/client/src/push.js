// Push notifications (XEP-0357): `chat.push`.

import { xml } from '../vendor/xmpp.js';
import { invalid } from './errors.js';
import { domainOf } from './protocol/address.js';
import * as ns from './protocol/ns.js';
import { form } from './protocol/xml.js';
import { Job } from './tasks.js';

/** Ends the topic of a PushKit token, and the node of its registration. */
const VOIP = '.voip';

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
    const { service, token, silent, sandbox, topic } = target;
    if (!service || !token || typeof token !== 'string')
        throw invalid('A push registration needs a service and a token.');
    return {
        service,
        device_id: token,
        silent: silent ? 'true' : undefined,
        mode: sandbox ? 'dev' : undefined,
        topic,
    };
}

/** Ends this browser's subscription, of whichever service worker. @param {string | undefined} endpoint */
export async function unsubscribeBrowser(endpoint) {
    const workers = endpoint && (await globalThis.navigator?.serviceWorker?.getRegistrations());
    for (const { pushManager } of workers || []) {
        const subscription = await pushManager?.getSubscription();
        if (subscription?.endpoint === endpoint) await subscription?.unsubscribe();
    }
}

/**
 * @param {import('./session.js').Session} session
 * @param {import('./live.js').Value<boolean | undefined>} hasPush
 * @returns {import('../api.js').Push}
 */
export function pushActions(session, hasPush) {
    /** By the suffix of their node. @type {Record<string, Record<string, string | undefined> | undefined>} */
    const enabled = {};
    const service = { xmlns: ns.PUSH, jid: domainOf(session.account) };
    /** @param {string} suffix @param {Record<string, string | undefined>} [fields] */
    async function register(suffix, fields) {
        const connection = await session.connected();
        // It would follow the logout's `<disable/>`, and stay for good.
        if (fields && session.isLoggingOut) return;

        const attrs = { ...service, node: session.storage.device.get()?.tag + suffix };
        await connection.request(
            'set',
            fields ? xml('enable', attrs, form(fields)) : xml('disable', attrs),
        );
        enabled[suffix] = fields;
        if (!suffix) hasPush.set(Boolean(fields));
    }
    const renewal = new Job(session, async () => {
        for (const suffix in enabled) if (enabled[suffix]) await register(suffix, enabled[suffix]);
    });
    session.online.on(() => renewal.schedule());

    return {
        key: async () =>
            (await session.request('get', xml('vapid', { xmlns: ns.EIDER_PUSH })))?.text() ?? '',
        async enable(target) {
            const fields = fieldsOf(target);
            const pushEndpoint = fields.endpoint;
            // The request can take effect without an answer, so this comes first.
            if (pushEndpoint) {
                await session.opened;
                await session.storage.device.update(
                    (device) => device && { ...device, pushEndpoint },
                );
            }
            await register(fields.topic?.endsWith(VOIP) ? VOIP : '', {
                ...fields,
                known_callers: session.options.calls ? 'true' : undefined,
            });
        },
        async disable(node) {
            await (node
                ? session.request('set', xml('disable', { ...service, node }))
                : // An earlier run of the app may have registered for PushKit.
                  Promise.all([register(''), register(VOIP)]));
        },
    };
}
