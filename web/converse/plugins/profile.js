// Corrects how Converse saves a profile.

import { photoWithoutLocation } from '../client/src/metadata/photos.js';
import { binary, fromBinary } from '../client/src/platform.js';
import { elementOf } from './common.js';
import { texts } from './texts.js';

/**
 * Removes the location from a new photo, and keeps the user's own photo and name from strangers. Converse would publish both.
 * @param {import('./common.js').Converse} converse
 */
export function privateProfile({ api, env, session, state }) {
    /** The user's own new photo, while it is being saved. @type {string | undefined} */
    let chosen;
    const set = api.vcard.set.bind(api.vcard);
    api.vcard.set = (jid, profile) => {
        const isNew = profile.image !== state.vcards.get(jid)?.get('image');
        if (!profile.image || !isNew) return set(jid, profile);

        const bytes = fromBinary(atob(profile.image));
        const image = btoa(binary(photoWithoutLocation(bytes) ?? bytes));
        if (jid === session.get('bare_jid')) chosen = image;
        return set(jid, { ...profile, image }).finally(() => (chosen = undefined));
    };

    // Converse has no hook for the vCard that it sends.
    const sendIQ = api.sendIQ;
    api.sendIQ = (stanza, ...options) => {
        const iq = elementOf(stanza);
        const data = chosen && iq.querySelector('vCard > PHOTO > BINVAL');
        if (data && data.textContent === chosen)
            data.after(elementOf(env.stx`<restricted xmlns="urn:eider:photo:0"/>`));

        const name = iq.querySelector(':scope > vCard > FN');
        if (name?.textContent && iq.getAttribute('to') === session.get('bare_jid'))
            name.after(elementOf(env.stx`<restricted xmlns="urn:eider:names:0"/>`));
        return sendIQ(stanza, ...options);
    };
}

/**
 * Takes the fields that every server could read out of the form. Saving keeps the values that other apps have stored in them.
 * @param {import('./common.js').Converse} converse
 */
export function noPublicFields({ api, session }) {
    const fields = ['email', 'nickname', 'role', 'url'];
    const dialog = api.elements.registry['converse-profile-modal'].prototype;
    const { setVCard, updated } = dialog;
    /** @param {unknown} changes */
    dialog.updated = function (changes) {
        updated.call(this, changes);
        for (const field of fields) {
            const input = this.querySelector(`#vcard-${field}`);
            if (!input) continue;
            // With its own type, an invalid stored value would block the form.
            input.type = 'hidden';
            input.parentElement.hidden = true;
        }
    };

    /** @param {Record<string, unknown>} profile */
    dialog.setVCard = async function (profile) {
        // The form's values come from a cache, which can be older than another app's change.
        /** @type {Record<string, unknown> | null | undefined} */
        const stored = await api.vcard.get(session.get('bare_jid') ?? '');
        if (stored && !stored.vcard_error)
            for (const field of fields) profile[field] = stored[field];
        return setVCard.call(this, profile);
    };
}

/**
 * Converse reports that a profile was saved without reading it back, but the server keeps an account's display name.
 * @param {import('./common.js').Converse} converse
 */
export function keptNames(converse) {
    const dialog = converse.api.elements.registry['converse-profile-modal'].prototype;
    const save = dialog.setVCard;
    /** @param {{fn: string}} profile */
    dialog.setVCard = async function (profile) {
        if (!(await save.call(this, profile))) return false;
        const stored = await converse.api.vcard.get(converse.session.get('bare_jid') ?? '');
        if (!stored?.fullname || stored.fullname.trim() === profile.fn.trim()) return true;
        this._submitting = false;
        this.alert(texts.nameKept, 'info', false);
        this.querySelector('.modal-body').scrollTo(0, 0);
        return false;
    };
}
