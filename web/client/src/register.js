// Open registration (XEP-0077), with a CAPTCHA if the host asks for one (XEP-0158).

import { xml } from '../vendor/xmpp.js';
import { ChatError, logUnexpected } from './errors.js';
import { checkOptions } from './options.js';
import { domainOf, userOf } from './protocol/address.js';
import { Connection } from './protocol/connection.js';
import * as ns from './protocol/ns.js';
import { fieldOf, form, fromBase64 } from './protocol/xml.js';

/** A silent connection would count as dead while the user reads the CAPTCHA. */
const PING_MS = 5000;

/** @type {typeof import('../api.js').register} */
export async function register(options) {
    const connection = new Connection(checkOptions(options));
    const host = domainOf(connection.account);
    /** @param {'get' | 'set'} type @param {import('../vendor/xmpp.js').Child} [content] */
    const query = (type, content) =>
        connection.request(type, xml('query', { xmlns: ns.REGISTER }, content), host);

    try {
        await connection.next((element) => element.is('features'));
        const answer = await answerCaptcha(connection, await query('get'), options.solveCaptcha);
        await query(
            'set',
            form({
                FORM_TYPE: ns.REGISTER,
                username: userOf(connection.account),
                password: options.password,
                ...answer,
            }),
        );
    } finally {
        connection.drop();
    }
}

/**
 * @param {Connection} connection
 * @param {import('../vendor/xmpp.js').Element | undefined} offer
 * @param {import('../api.js').Registration['solveCaptcha']} solve
 */
async function answerCaptcha(connection, offer, solve) {
    const challenge = fieldOf(offer, 'challenge');
    if (!challenge) return {};
    if (!solve)
        throw new ChatError(
            'unsupported',
            'The host requires a CAPTCHA. Pass the option solveCaptcha.',
        );

    const ping = () => {
        connection
            .request('get', xml('ping', { xmlns: ns.PING }), domainOf(connection.account))
            .catch(logUnexpected);
        connection.after(PING_MS, ping);
    };
    ping();
    const picture = new Blob([fromBase64(offer?.getChildText('data') ?? '')], {
        type: 'image/png',
    });
    return { challenge, ocr: await solve(picture) };
}
