// Converse reports that a profile was saved without reading it back, but the server keeps an account's display name.

import { texts } from './texts.js';

/** @param {import('./common.js').Converse} converse */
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
