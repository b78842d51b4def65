// Converts between the SDP of WebRTC and the contents of Jingle: XEP-0167, 0176, 0293, 0294, 0320, 0338 and 0339.

import { randomId } from '../src/platform.js';
import * as ns from '../src/protocol/ns.js';
import * as sdp from '../vendor/sdp.js';
import { xml } from '../vendor/xmpp.js';

/** @import { Codec, Rtp } from '../vendor/sdp.js' */
/** @import { Element } from '../vendor/xmpp.js' */

/**
 * @typedef {'initiator' | 'responder'} Role
 * @typedef {{ufrag?: string, pwd?: string, hash?: string, fingerprint?: string, setup?: string}} Transport
 * @typedef {{ssrc: string, name: string, value?: string}} SourceAttribute
 *
 * @typedef {object} Content One side's description of one audio or video stream, which is a media section in SDP.
 * @property {string} name
 * @property {string} media
 * @property {string} senders `both`, `none` or a role.
 * @property {Rtp} rtp
 * @property {SourceAttribute[]} sources
 * @property {{semantics: string, ssrcs: string[]}[]} sourceGroups
 * @property {boolean} allowsMixedExtensions
 * @property {Transport} transport
 * @property {boolean} [isRejected]
 */

const GROUPING = 'urn:xmpp:jingle:apps:grouping:0';
const SOURCES = 'urn:xmpp:jingle:apps:rtp:ssma:0';
const MIXED = 'extmap-allow-mixed';
/** These payload types need neither a name nor a clock rate (RFC 3551 §6). @type {Record<string, string>} */
const STATIC_CODECS = { 0: 'PCMU', 8: 'PCMA', 9: 'G722', 13: 'CN' };

/** @param {Role} role @returns {Role} */
export const otherRole = (role) => (role === 'initiator' ? 'responder' : 'initiator');

/** @param {Role} role The author of the SDP. @returns {Record<string, string>} */
const sendersByDirection = (role) => ({
    sendrecv: 'both',
    sendonly: role,
    recvonly: otherRole(role),
    inactive: 'none',
});

/** @param {string} senders @param {Role} role */
const directionOf = (senders, role) =>
    Object.entries(sendersByDirection(role)).find(([, one]) => one === senders)?.[0] ?? 'sendrecv';

/** A value from the other side must not add lines or fields to the SDP. @param {string | undefined} value */
function token(value) {
    if (!value || !/^[!-~]{1,512}$/.test(value))
        throw new Error(`"${value}" is not a valid value in a description.`);
    return value;
}

/** @param {string | undefined} value */
const optionalToken = (value) => (value ? token(value) : undefined);

/** @param {string} text @param {string} prefix */
const valueOf = (text, prefix) => sdp.matchPrefix(text, prefix)[0]?.slice(prefix.length);

/** @param {string} description This side's SDP. @param {Role} role @returns {Content[]} */
export function readSdp(description, role) {
    const [session, ...sections] = sdp.splitSections(description);
    return sections.map((section) => {
        // Firefox has the fingerprint in the session's part.
        const [fingerprint] = sdp.getDtlsParameters(section, session).fingerprints;
        const ice = sdp.getIceParameters(section, session);
        return {
            name: sdp.getMid(section) ?? '',
            media: sdp.getKind(section),
            senders: sendersByDirection(role)[sdp.getDirection(section, session)],
            rtp: sdp.parseRtpParameters(section),
            sources: readSources(section),
            sourceGroups: sdp
                .matchPrefix(section, 'a=ssrc-group:')
                .map(sdp.parseSsrcGroup)
                .map(({ semantics, ssrcs }) => ({ semantics, ssrcs: ssrcs.map(String) })),
            allowsMixedExtensions: sdp.matchPrefix(section + session, `a=${MIXED}`).length > 0,
            transport: {
                ufrag: ice?.usernameFragment,
                pwd: ice?.password,
                hash: fingerprint?.algorithm,
                fingerprint: fingerprint?.value,
                setup: valueOf(section + session, 'a=setup:'),
            },
        };
    });
}

/** Jingle has the `msid` only for each source, and Firefox only for the section. @param {string} section */
function readSources(section) {
    const attributes = sdp
        .matchPrefix(section, 'a=ssrc:')
        .map(sdp.parseSsrcMedia)
        .map(({ ssrc, attribute, value }) => ({ ssrc: String(ssrc), name: attribute, value }));
    const msid = valueOf(section, 'a=msid:');
    if (!msid || attributes.some(({ name }) => name === 'msid')) return attributes;
    const ssrcs = new Set(attributes.map(({ ssrc }) => ssrc));
    return [...attributes, ...[...ssrcs].map((ssrc) => ({ ssrc, name: 'msid', value: msid }))];
}

/** @param {Content[]} contents The other side's. @param {{role: Role, isBundled: boolean, version: number}} about */
export function writeSdp(contents, { role, isBundled, version }) {
    const group = isBundled
        ? `a=group:BUNDLE ${contents.map(({ name }) => name).join(' ')}\r\n`
        : '';
    const sections = contents.map((content) => writeSection(content, role));
    return `${sdp.writeSessionBoilerplate('1', version, '-')}${group}a=msid-semantic: WMS *\r\n${sections.join('')}`;
}

/** @param {Content} content @param {Role} role */
function writeSection(content, role) {
    const { name, media, senders, rtp, sources, sourceGroups, allowsMixedExtensions, transport } =
        content;
    const direction = directionOf(senders, role);
    // One stream for all tracks keeps the picture in step with the sound. Dino names none.
    const msid = `msid:remote ${name}`;
    const isSending = direction.startsWith('send');
    const ssrcs = isSending ? [...new Set(sources.map(({ ssrc }) => ssrc))] : [];
    const cname = sources.find((one) => one.name === 'cname')?.value ?? 'remote';
    const groups = sourceGroups.filter((group) =>
        group.ssrcs.every((ssrc) => ssrcs.includes(ssrc)),
    );
    const attributes = [
        `mid:${name}`,
        direction,
        isSending && msid,
        'rtcp-mux',
        allowsMixedExtensions && MIXED,
        `ice-ufrag:${token(transport.ufrag)}`,
        `ice-pwd:${token(transport.pwd)}`,
        'ice-options:trickle',
        `fingerprint:${token(transport.hash)} ${token(transport.fingerprint)}`,
        `setup:${token(transport.setup)}`,
        ...groups.map((group) => `ssrc-group:${group.semantics} ${group.ssrcs.join(' ')}`),
        ...ssrcs.map((ssrc) => `ssrc:${ssrc} cname:${cname}`),
    ];
    const head = sdp.writeRtpDescription(media, rtp);
    return (
        (content.isRejected ? head.replace(' 9 ', ' 0 ') : head) +
        attributes.map((one) => (one ? `a=${one}\r\n` : '')).join('')
    );
}

/** @param {Element} element A `<content/>`. */
export const isAudioOrVideo = (element) =>
    ['audio', 'video'].includes(element.getChild('description', ns.RTP)?.attrs.media ?? '');

/** Keys for SDES, which Dino offers too, are ignored. @param {Element} element A `<content/>`. @returns {Content} */
export function readContent(element) {
    const description = element.getChild('description', ns.RTP);
    const media = description?.attrs.media;
    if (!description || !media || !isAudioOrVideo(element))
        throw new Error('A content is neither audio nor video.');

    const headerExtensions = description
        .getChildren('rtp-hdrext', ns.RTP_EXTENSIONS)
        .map(({ attrs }) => ({ id: Number(attrs.id), uri: token(attrs.uri) }));
    const codecs = description
        .getChildren('payload-type')
        .flatMap((one) => readCodec(one, description) ?? []);
    return {
        name: token(element.attrs.name),
        media,
        senders: element.attrs.senders ?? 'both',
        rtp: { codecs, headerExtensions },
        sources: description.getChildren('source', SOURCES).map((source) => {
            const cname = source
                .getChildren('parameter')
                .find(({ attrs }) => attrs.name === 'cname');
            return {
                ssrc: token(source.attrs.ssrc),
                name: 'cname',
                value: optionalToken(cname?.attrs.value?.trim()),
            };
        }),
        sourceGroups: description.getChildren('ssrc-group', SOURCES).map((group) => ({
            semantics: token(group.attrs.semantics),
            ssrcs: group.getChildren('source').map(({ attrs }) => token(attrs.ssrc)),
        })),
        allowsMixedExtensions: Boolean(description.getChild(MIXED, ns.RTP_EXTENSIONS)),
        transport: readTransport(element),
    };
}

/** @param {Element} element @param {Element} description @returns {Codec | undefined} */
function readCodec(element, description) {
    const { id = '', name = STATIC_CODECS[id], clockrate, channels } = element.attrs;
    if (!name) return undefined;
    // A parameter without a name is the whole line, as in `a=fmtp:63 111/111`.
    const parameters = element
        .getChildren('parameter')
        .filter(({ attrs }) => attrs.name || attrs.value)
        .map(({ attrs }) =>
            attrs.name ? [token(attrs.name), optionalToken(attrs.value)] : [token(attrs.value)],
        );
    const feedback = [element, description].flatMap((parent) =>
        parent.getChildren('rtcp-fb', ns.RTP_FEEDBACK),
    );
    return {
        payloadType: Number(id),
        name: token(name),
        clockRate: Number(clockrate) || (description.attrs.media === 'video' ? 90_000 : 8000),
        channels: Number(channels) || 1,
        parameters: Object.fromEntries(parameters),
        rtcpFeedback: feedback.map(({ attrs }) => ({
            type: token(attrs.type),
            parameter: optionalToken(attrs.subtype),
        })),
    };
}

/** It has only the fields that the element states. @param {Element} content @returns {Transport} */
export function readTransport(content) {
    const transport = content.getChild('transport', ns.ICE);
    const { ufrag, pwd } = transport?.attrs ?? {};
    const fingerprint = transport?.getChild('fingerprint', ns.DTLS);
    const { hash, setup } = fingerprint?.attrs ?? {};
    return {
        ...(ufrag && pwd && { ufrag, pwd }),
        ...(fingerprint && { hash, setup, fingerprint: fingerprint.text().trim() }),
    };
}

/** The lines for `addIceCandidate`. An invalid candidate is left out. @param {Element} content */
export function readCandidates(content) {
    const all = content.getChild('transport', ns.ICE)?.getChildren('candidate') ?? [];
    return all.flatMap(({ attrs }) => {
        try {
            return sdp.writeCandidate({
                foundation: token(attrs.foundation),
                component: Number(attrs.component),
                protocol: token(attrs.protocol),
                priority: Number(attrs.priority),
                address: token(attrs.ip),
                port: Number(attrs.port),
                type: token(attrs.type),
                // Firefox insists on a related address for these.
                relatedAddress: optionalToken(attrs['rel-addr']) ?? '0.0.0.0',
                relatedPort: Number(attrs['rel-port'] ?? 0),
            });
        } catch {
            return [];
        }
    });
}

/** @param {Element} jingle */
export const hasBundle = (jingle) =>
    jingle.getChildren('group', GROUPING).some(({ attrs }) => attrs.semantics === 'BUNDLE');

/** @param {Content[]} contents */
export const writeBundle = (contents) =>
    xml(
        'group',
        { xmlns: GROUPING, semantics: 'BUNDLE' },
        contents.map(({ name }) => xml('content', { name })),
    );

/** @param {Content} content @param {string} creator */
export function writeContent(
    { name, media, senders, rtp, sources, sourceGroups, allowsMixedExtensions, transport },
    creator,
) {
    const ssrcs = [...new Set(sources.map(({ ssrc }) => ssrc))];
    /** Conversations refuses a parameter without a value. @param {string} ssrc */
    const parametersOf = (ssrc) =>
        sources
            .filter((one) => one.ssrc === ssrc && one.value)
            .map(({ name, value }) => xml('parameter', { name, value }));
    const description = xml(
        'description',
        { xmlns: ns.RTP, media },
        rtp.codecs.map(writeCodec),
        rtp.headerExtensions.map(({ id, uri }) =>
            xml('rtp-hdrext', { xmlns: ns.RTP_EXTENSIONS, id, uri }),
        ),
        allowsMixedExtensions && xml(MIXED, { xmlns: ns.RTP_EXTENSIONS }),
        sourceGroups.map((group) =>
            xml(
                'ssrc-group',
                { xmlns: SOURCES, semantics: group.semantics },
                group.ssrcs.map((ssrc) => xml('source', { ssrc })),
            ),
        ),
        ssrcs.map((ssrc) => xml('source', { xmlns: SOURCES, ssrc }, parametersOf(ssrc))),
        xml('rtcp-mux'),
    );
    const { hash, setup, fingerprint } = transport;
    const dtls = xml('fingerprint', { xmlns: ns.DTLS, hash, setup }, fingerprint);
    return xml('content', { creator, name, senders }, description, writeTransport(transport, dtls));
}

/** @param {Codec} codec */
function writeCodec({ payloadType, name, clockRate, channels, parameters, rtcpFeedback }) {
    return xml(
        'payload-type',
        {
            id: payloadType,
            name,
            clockrate: clockRate,
            channels: channels > 1 ? channels : undefined,
        },
        Object.entries(parameters).map(([name, value]) => xml('parameter', { name, value })),
        rtcpFeedback.map(({ type, parameter }) =>
            xml('rtcp-fb', { xmlns: ns.RTP_FEEDBACK, type, subtype: parameter || undefined }),
        ),
    );
}

/** @param {Transport} transport @param {import('../vendor/xmpp.js').Child} [children] */
export const writeTransport = ({ ufrag, pwd }, children) =>
    xml('transport', { xmlns: ns.ICE, ufrag, pwd }, children);

/** XEP-0176 has no candidates for TCP. A relay that is reached by TCP has one for UDP. @param {string} line @param {number} generation */
export function writeCandidate(line, generation) {
    const {
        foundation,
        component,
        protocol,
        priority,
        address,
        port,
        type,
        relatedAddress,
        relatedPort,
    } = sdp.parseCandidate(line);
    if (protocol !== 'udp' || component !== 'rtp') return undefined;
    return xml('candidate', {
        component: 1,
        foundation,
        generation,
        id: randomId(),
        ip: address,
        network: 0,
        port,
        priority,
        protocol,
        type,
        'rel-addr': relatedAddress,
        'rel-port': relatedPort,
    });
}
