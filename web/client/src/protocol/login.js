// Logs in with SASL2 (XEP-0388), binds a session (XEP-0386), and keeps the device's tokens (XEP-0484).
//
// The client of xmpp.js is not used for this: it treats a temporary failure like a refused token, and cannot revoke one.

import { hmac, sha256 } from '../../vendor/hashes.js';
import { xml } from '../../vendor/xmpp.js';
import { ChatError, errorOf, offline } from '../errors.js';
import { binary, utf8 } from '../platform.js';
import { userOf } from './address.js';
import * as ns from './ns.js';

/** @import { Child } from '../../vendor/xmpp.js' */
/** @import { Connection } from './connection.js' */

/** If two logins replace a token at once, only one of the new tokens is valid. The device therefore keeps several. */
const TOKENS_KEPT = 3;
/** The shortest time that the server allows. It extends that while the session is the one that has enabled push. */
const RESUME_SECONDS = 60;
const TOKEN_MECHANISM = 'HT-SHA-256-NONE';
const REFUSED_TOKEN = ['credentials-expired', 'not-authorized', 'invalid-mechanism'];

export class Login {
    #password;
    #names;
    #device;
    /** A password login that got no answer can still reach the server, and would end the token of a later one. */
    #unanswered = 0;
    /**
     * Tokens that no longer work. They stay in the store until a login succeeds, because only with them can the device learn
     * later that it was logged out.
     * @type {Set<string>}
     */
    #ended = new Set();

    /**
     * @param {import('../../api.js').Options} options
     * @param {import('../storage.js').AccountStorage} storage
     */
    constructor({ password, device }, storage) {
        this.#password = password;
        this.#names = device;
        this.#device = storage.device;
    }

    /**
     * Binds the tab's resource, which ends any earlier session of that tab.
     * @param {Connection} connection
     * @param {number} tab
     */
    async bind(connection, tab) {
        const offer = (await connection.next((element) => element.is('features'))).getChild(
            'authentication',
            ns.SASL,
        );
        if (!offer)
            throw new ChatError(
                'unsupported',
                'The server does not offer SASL2. Turn on login.sasl2.',
            );

        const tag = `eider-${this.#device.get()?.tag}#tab${tab}`;
        const resumption = connection.isResumable && { resume: true, max: RESUME_SECONDS };
        const enable = [
            xml('enable', { xmlns: ns.CARBONS }),
            xml('enable', { xmlns: ns.SM, ...resumption }),
        ];
        const bind = xml('bind', { xmlns: ns.BIND }, xml('tag', {}, tag), enable);
        const offersTokens = Boolean(offer.getChild('inline')?.getChild('fast', ns.FAST));
        const features = connection.next((element) => element.is('features'));
        features.catch(() => {});
        let success =
            typeof this.#password === 'string'
                ? undefined
                : await this.#withTokens(connection, bind);
        success ??= await this.#withPassword(connection, bind, offersTokens);

        const token = success.getChild('token', ns.FAST)?.attrs.token;
        /** @param {string} other */
        const isKept = (other) => !this.#ended.has(other);
        if (token || !this.#device.get()?.tokens.every(isKept))
            await this.#changeTokens((tokens) =>
                [...(token ? [token] : []), ...tokens.filter(isKept)].slice(0, TOKENS_KEPT),
            );
        // With the password, a revoked device would log in again.
        if (token && typeof this.#password === 'string' && this.#unanswered === 0)
            this.#password = undefined;

        const bound = success.getChild('bound', ns.BIND);
        if (!bound)
            throw new ChatError(
                'resource-constraint',
                'The server cannot start a session now.',
                true,
            );
        if (!bound.getChild('enabled', ns.SM))
            throw new ChatError('unsupported', 'The server has no stream management.');
        connection.stanzaBytesMax =
            Number((await features).getChild('limits')?.getChildText('max-bytes')) || Infinity;
        connection.fullAddress =
            success.getChildText('authorization-identifier') ?? connection.account;
    }

    /** @param {Connection} connection */
    async revoke(connection) {
        await connection.next((element) => element.is('features'));
        await this.#withTokens(connection, undefined, true);
    }

    /**
     * Returns `<success/>`, or nothing if no token is valid.
     * @param {Connection} connection
     * @param {Child} bind
     */
    async #withTokens(connection, bind, invalidate = false) {
        for (;;) {
            const token = (await this.#device.load())?.tokens.find((one) => !this.#ended.has(one));
            if (!token) return undefined;

            /** @param {string} side */
            const proofOf = (side) => binary(hmac(sha256, utf8(token), utf8(side)));
            const response = `${binary(utf8(userOf(connection.account)))}\0${proofOf('Initiator')}`;
            const fast = xml('fast', { xmlns: ns.FAST, invalidate });
            const answer = await this.#authenticate(connection, TOKEN_MECHANISM, response, [
                bind,
                fast,
            ]);
            if (answer.is('success')) {
                if (atob(answer.getChildText('additional-data') ?? '') === proofOf('Responder'))
                    return answer;
                throw offline('The server does not know the device token that it has accepted.');
            }

            const error = errorOf(answer);
            if (answer.getChild('logged-out', ns.EIDER_LOGIN) && !invalidate)
                throw new ChatError(
                    'revoked',
                    'This device was logged out, or its account was erased.',
                );
            if (!REFUSED_TOKEN.includes(error.code)) throw error;
            this.#ended.add(token);
        }
    }

    /**
     * @param {Connection} connection
     * @param {Child} bind
     * @param {boolean} offersTokens
     */
    async #withPassword(connection, bind, offersTokens) {
        const source = this.#password;
        if (source === undefined)
            throw new ChatError('credentials-expired', 'This device is not logged in.');
        const password =
            typeof source === 'string'
                ? source
                : await Promise.race([source(), connection.next(() => false)]);
        const response = binary(utf8(`\0${userOf(connection.account)}\0${password}`));
        const wantsToken = offersTokens && typeof source === 'string';
        const request =
            wantsToken && xml('request-token', { xmlns: ns.FAST, mechanism: TOKEN_MECHANISM });

        const earlier = (await this.#device.load())?.tokens ?? [];
        this.#unanswered++;
        const answer = await this.#authenticate(connection, 'PLAIN', response, [
            bind,
            request,
        ]).catch((error) => {
            const isStreamError = error.code !== 'offline' && error.code !== 'timeout';
            if (isStreamError) this.#unanswered--;
            throw error;
        });
        this.#unanswered--;
        if (answer.is('success')) {
            // A new token replaces them. One from before a logout would otherwise make this login delete its data.
            if (answer.getChild('token', ns.FAST))
                earlier.forEach((token) => this.#ended.add(token));
            return answer;
        }

        const error = errorOf(answer);
        // The callback's next JWT can be valid.
        if (error.code === 'credentials-expired' && typeof source !== 'string')
            error.isTemporary = true;
        throw error;
    }

    /**
     * @param {Connection} connection
     * @param {string} mechanism
     * @param {string} response
     * @param {Child} requests
     */
    #authenticate(connection, mechanism, response, requests) {
        const { software = 'eider-client', name } = this.#names ?? {};
        const agent = xml(
            'user-agent',
            { id: this.#device.get()?.id },
            xml('software', {}, software),
            xml('device', {}, name),
        );
        const initial = xml('initial-response', {}, btoa(response));
        connection.send(
            xml('authenticate', { xmlns: ns.SASL, mechanism }, initial, agent, requests),
        );
        return connection.next((element) => element.getNS() === ns.SASL);
    }

    /** @param {(tokens: string[]) => string[]} change */
    #changeTokens(change) {
        return this.#device.update(
            (device) => device && { ...device, tokens: change(device.tokens) },
        );
    }
}
