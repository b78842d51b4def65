// The screen of a call, and the bar that stands for it while the user is chatting.

import { useLayer } from '../state/layers.js';
import { useLive, useRedraw } from '../state/live.js';
import { useName } from '../state/profiles.js';
import { client, summaryOf } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { minutesAndSeconds } from '../texts/time.js';
import { Avatar } from '../ui/avatar.js';
import { classes, Icon, IconButton } from '../ui/basics.js';
import { isTouchScreen } from '../ui/input.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useRef } from '../vendor/preact.js';
import { flipCamera, showDevices } from './devices.js';
import { Picture } from './media.js';
import { startCall } from './state.js';

/** @import { Call, Calls, DeviceProblem, Ending } from '../../client/calls.js' */
/** @import { IconName } from '../ui/basics.js' */
/** @typedef {{calls: Calls, call: Call}} Props */

/** @type {Partial<Record<Ending, keyof typeof texts>>} */
const ENDINGS = {
    unanswered: 'noAnswer',
    declined: 'callDeclined',
    busy: 'callBusy',
    unreachable: 'cannotBeCalled',
    failed: 'noCallConnection',
    'no-relay': 'noRelay',
    lost: 'callLost',
};

/** @type {Record<DeviceProblem, keyof typeof texts>} */
const PROBLEMS = {
    'microphone-denied': 'microphoneDenied',
    'microphone-missing': 'microphoneMissing',
    'microphone-busy': 'microphoneBusy',
    'camera-denied': 'cameraDenied',
    'camera-missing': 'cameraMissing',
    'camera-busy': 'cameraBusy',
    'screen-denied': 'screenDenied',
};

/** @param {Call} call */
function statusOf({ state, isVideo, isPeerRinging, ending }) {
    return {
        preparing: texts.openingMicrophone,
        answering: texts.openingMicrophone,
        calling: isPeerRinging ? texts.peerRinging : texts.calling,
        ringing: isVideo ? texts.incomingVideoCall : texts.incomingVoiceCall,
        connecting: texts.callConnecting,
        active: '',
        reconnecting: texts.callReconnecting,
        ended: texts[(ending && ENDINGS[ending]) ?? 'callFailed'],
    }[state];
}

/** A screen reader announces the state, but not each second. @param {{call: Call}} props */
function Status({ call }) {
    const redraw = useRedraw();
    const since = call.state === 'active' ? call.since : undefined;
    useLayoutEffect(() => {
        if (!since) return;
        const timer = setInterval(redraw, 1000);
        return () => clearInterval(timer);
    }, [since]);
    return html`
        <span class="call-status">
            <span role="status">${since ? html`<span class="unseen">${texts.callConnected}</span>` : statusOf(call)}</span>
            ${since && html`<span role="timer">${minutesAndSeconds(Math.max(0, Date.now() - since) / 1000)}</span>`}
        </span>
    `;
}

/** @param {Props & {onLeave(): void}} props */
export function CallScreen({ calls, call, onLeave }) {
    const { peer, state, problem, localVideo, isSharing } = call;
    const [other] = call.sessions;
    const name = useName(peer, summaryOf(peer).name);
    const element = useRef(/** @type {HTMLDialogElement | null} */ (null));
    useLayoutEffect(() => {
        const dialog = element.current;
        dialog?.showModal();
        // A key that was meant for a message must not answer the call.
        dialog?.focus();
        return () => dialog?.close();
    }, []);
    // The button that had the focus can disappear with the state.
    useLayoutEffect(() => {
        if (document.activeElement === document.body) element.current?.focus();
    });
    useLayer(true, onLeave);

    const isEnded = state === 'ended';
    const isFacingUser = !isSharing && localVideo?.getSettings().facingMode !== 'environment';
    return html`
        <dialog
            ref=${element}
            class=${classes('call', { 'has-video': other?.video || localVideo, 'shows-peer': other?.video })}
            tabindex="-1"
            aria-label=${fill(texts.callWith, { name })}
            onClose=${onLeave}
        >
            ${other?.video && html`<${Picture} track=${other.video} look="peer" label=${name} />`}
            <div class="call-top">
                ${!isEnded && html`<${IconButton} icon="Minimize2" label=${texts.minimiseCall} onClick=${onLeave} />`}
                ${problem && html`<p class="note warning" role="alert">${texts[PROBLEMS[problem]]}</p>`}
            </div>
            <div class="call-person">
                <${Avatar} address=${peer} name=${name} size="large" />
                <h2><bdi>${name}</bdi></h2>
                <${Status} call=${call} />
                ${other?.isMuted && html`<${Icon} name="MicOff" label=${fill(texts.peerMuted, { name })} />`}
            </div>
            ${call.isStranger && (state === 'calling' || call.ending === 'unanswered') && html`<${StrangerNote} address=${peer} name=${name} />`}
            ${localVideo && html`<${Picture} track=${localVideo} look=${classes('own', { mirrored: isFacingUser })} label=${texts.you} />`}
            <div class="call-controls">
                <${isEnded ? AfterCall : state === 'ringing' ? Answers : Controls} calls=${calls} call=${call} />
            </div>
        </dialog>
    `;
}

/** @param {{address: string, name: string}} props */
function StrangerNote({ address, name }) {
    const { people } = client();
    const isAsked = useLive(people.contacts).some(
        (one) => one.address === address && one.isPending,
    );
    return html`
        <div class="note call-stranger" role="status">
            <p>${fill(texts.onlyContactsRing, { name })} ${isAsked && texts.requestSent}</p>
            ${!isAsked && html`<button class="button" onClick=${() => attempt(people.add(address))}>${texts.addContact}</button>`}
        </div>
    `;
}

/** @param {Props & {onExpand(): void}} props */
export function CallBar({ calls, call, onExpand }) {
    const name = useName(call.peer, summaryOf(call.peer).name);
    const video = call.sessions[0]?.video;
    return html`
        <section class="call-bar" aria-label=${fill(texts.callWith, { name })}>
            <button class="call-summary" title=${texts.showCall} onClick=${onExpand}>
                <${Icon} name="Maximize2" label=${texts.showCall} />
                <bdi>${name}</bdi>
            </button>
            <${Status} call=${call} />
            ${call.isSharing && html`<${ShareButton} calls=${calls} call=${call} />`}
            ${call.isCameraOn && html`<${CameraButton} calls=${calls} call=${call} />`}
            ${
                call.state === 'ringing'
                    ? html`<${IconButton} icon="Phone" label=${texts.accept} look="accept" onClick=${() => calls.accept()} />`
                    : html`<${MuteButton} calls=${calls} call=${call} />`
            }
            <${HangUpButton} calls=${calls} call=${call} />
            ${video && html`<${Picture} track=${video} look="floating" label=${name} />`}
        </section>
    `;
}

/** @param {Props} props */
function Answers({ calls, call }) {
    /** @param {IconName} icon @param {string} label @param {string} look @param {() => void} run */
    const choice = (icon, label, look, run) => html`
        <button class="call-answer" onClick=${run}>
            <span class="icon-button ${look}"><${Icon} name=${icon} /></span>
            ${label}
        </button>
    `;
    return html`
        ${choice('PhoneOff', texts.decline, 'hang-up', calls.hangUp)}
        ${call.isVideo && choice('VideoOff', texts.withoutCamera, '', () => calls.accept({ video: false }))}
        ${choice(call.isVideo ? 'Video' : 'Phone', texts.accept, 'accept', () => calls.accept())}
    `;
}

/** @param {Props} props */
function Controls(props) {
    const { calls, call } = props;
    const flips = call.isCameraOn && !call.isSharing && isTouchScreen();
    return html`
        <${MuteButton} ...${props} />
        <${CameraButton} ...${props} />
        ${flips && html`<${IconButton} icon="SwitchCamera" label=${texts.flipCamera} onClick=${() => flipCamera(calls)} />`}
        ${'getDisplayMedia' in navigator.mediaDevices && !flips && html`<${ShareButton} ...${props} />`}
        <${IconButton} icon="Settings2" label=${texts.callDevices} onClick=${() => showDevices(calls)} />
        <${HangUpButton} ...${props} />
    `;
}

/** @param {Props} props */
function AfterCall({ calls, call }) {
    return html`
        <button class="button" onClick=${calls.dismiss}>${texts.close}</button>
        <button class="button primary" onClick=${() => startCall(call.peer, call.isVideo)}>${texts.callAgain}</button>
    `;
}

/** @param {Props} props */
function MuteButton({ calls, call: { isMuted } }) {
    const label = isMuted ? texts.unmuteMicrophone : texts.muteMicrophone;
    return html`<${IconButton} icon=${isMuted ? 'MicOff' : 'Mic'} label=${label} look=${isMuted ? 'on' : ''} onClick=${() => calls.setMuted(!isMuted)} />`;
}

/** @param {Props} props */
function CameraButton({ calls, call: { isCameraOn } }) {
    const label = isCameraOn ? texts.cameraOff : texts.cameraOn;
    return html`<${IconButton} icon=${isCameraOn ? 'Video' : 'VideoOff'} label=${label} onClick=${() => calls.setCamera(!isCameraOn)} />`;
}

/** @param {Props} props */
function ShareButton({ calls, call: { isSharing } }) {
    const label = isSharing ? texts.stopSharingScreen : texts.shareScreen;
    return html`<${IconButton} icon="MonitorUp" label=${label} look=${isSharing ? 'on' : ''} onClick=${() => calls.shareScreen(!isSharing)} />`;
}

/** @param {Props} props */
function HangUpButton({ calls, call }) {
    const label = call.state === 'ringing' ? texts.decline : texts.hangUp;
    return html`<${IconButton} icon="PhoneOff" label=${label} look="hang-up" onClick=${calls.hangUp} />`;
}
