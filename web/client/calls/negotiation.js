// The offers and answers of one RTCPeerConnection. Jingle sends only changes, so this keeps the other side's whole description.

import { otherRole, readSdp, writeSdp } from './contents.js';

/** @import { Content, Role, Transport } from './contents.js' */

/** The other side's description may once have been an offer, with more than this side supports. @param {Content} content @param {Content} offer */
function withinOffer(content, { rtp, allowsMixedExtensions }) {
    const codecs = content.rtp.codecs.filter(({ name }) =>
        rtp.codecs.some((own) => own.name.toLowerCase() === name.toLowerCase()),
    );
    const headerExtensions = content.rtp.headerExtensions.filter(({ id, uri }) =>
        rtp.headerExtensions.some((own) => own.id === id && own.uri === uri),
    );
    return {
        ...content,
        rtp: { codecs, headerExtensions },
        allowsMixedExtensions: allowsMixedExtensions && content.allowsMixedExtensions,
    };
}

export class Negotiation {
    /** @type {Content[]} */
    remote = [];
    /** Whether all contents share the transport of the first (RFC 8843). Dino has one for each. */
    isBundled = true;
    /** The contents that this side has added, and the other has not accepted. @type {Set<string>} */
    unaccepted = new Set();

    #connection;
    #role;
    #version = 0;
    /** The other side's part in the DTLS handshake, which never changes, by content. @type {Map<string, string>} */
    #setups = new Map();

    /** @param {RTCPeerConnection} connection @param {Role} role */
    constructor(connection, role) {
        this.#connection = connection;
        this.#role = role;
    }

    get local() {
        const description = this.#connection.localDescription;
        return description?.sdp ? readSdp(description.sdp, this.#role) : [];
    }

    get hasOpenOffer() {
        return this.#connection.signalingState === 'have-local-offer';
    }

    /** @param {string | null | undefined} name */
    find(name) {
        return this.remote.find((content) => content.name === name);
    }

    /** Adds or replaces a content of the other side. @param {Content} content */
    put(content) {
        const index = this.remote.findIndex(({ name }) => name === content.name);
        this.remote[index < 0 ? this.remote.length : index] = content;
        this.unaccepted.delete(content.name);
    }

    /** @param {Transport} transport */
    setCredentials({ ufrag, pwd }) {
        for (const content of this.remote) content.transport = { ...content.transport, ufrag, pwd };
    }

    /** @param {RTCOfferOptions} [options] */
    async offer(options) {
        await this.#connection.setLocalDescription(await this.#connection.createOffer(options));
    }

    async withdrawOffer() {
        if (this.hasOpenOffer) await this.#connection.setLocalDescription({ type: 'rollback' });
    }

    /** Applies `remote` as an answer. An added content that the other side has not accepted yet stays inactive. */
    async takeAnswer() {
        if (!this.hasOpenOffer) await this.offer();
        const { local } = this;
        this.remote = local.map((own) => this.find(own.name) ?? this.#placeholder(own));
        const contents = this.#withTransports((owner) => {
            const { setup } = owner.transport;
            if (!this.#setups.has(owner.name))
                this.#setups.set(owner.name, setup === 'passive' ? setup : 'active');
            return this.#setups.get(owner.name);
        });
        await this.#setRemote(
            'answer',
            contents.map((content, index) => withinOffer(content, local[index])),
        );
    }

    /** Applies `remote` as an offer, and answers it. @param {() => void} [prepare] Runs between the two. */
    async takeOffer(prepare) {
        await this.#setRemote(
            'offer',
            this.#withTransports(({ name, transport }) =>
                this.#setups.has(name) ? 'actpass' : (transport.setup ?? 'actpass'),
            ),
        );
        prepare?.();
        await this.#connection.setLocalDescription(await this.#connection.createAnswer());
        for (const own of this.local) {
            this.#setups.set(own.name, own.transport.setup === 'active' ? 'passive' : 'active');
            // The browser can give the id of an extension that it has refused to another one, when it adds video.
            const content = this.find(own.name);
            if (content)
                content.rtp = {
                    ...content.rtp,
                    headerExtensions: withinOffer(content, own).rtp.headerExtensions,
                };
        }
    }

    /** @param {Content} own @returns {Content} */
    #placeholder(own) {
        this.unaccepted.add(own.name);
        return {
            ...own,
            senders: 'none',
            isRejected: !this.isBundled,
            sources: [],
            sourceGroups: [],
            transport: this.remote[0].transport,
        };
    }

    /** @param {(owner: Content) => string | undefined} setupOf */
    #withTransports(setupOf) {
        return this.remote.map((content) => {
            const owner = this.isBundled ? this.remote[0] : content;
            return { ...content, transport: { ...owner.transport, setup: setupOf(owner) } };
        });
    }

    /** @param {'offer' | 'answer'} type @param {Content[]} contents */
    #setRemote(type, contents) {
        const about = {
            role: otherRole(this.#role),
            isBundled: this.isBundled,
            version: ++this.#version,
        };
        return this.#connection.setRemoteDescription({ type, sdp: writeSdp(contents, about) });
    }
}
