// A person or a group, as the content of a row or as the card above their details.

import { useName } from '../state/profiles.js';
import { ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { Avatar } from '../ui/avatar.js';
import { IconButton } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { FileButton, Form, NameField } from '../ui/form.js';
import { decodePicture, encodePicture, newCanvas } from '../ui/pictures.js';
import { attempt } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

/** @import { Profile } from '../../client/api.js' */

/** @typedef {(changes: Profile) => Promise<unknown>} SaveProfile */

const PICTURE_PIXELS = 256;

/** @param {{address?: string, name?: string, detail?: string, isGroup?: boolean}} props */
export function Person({ address = '', name: known, detail = address, isGroup }) {
    const name = useName(address, known);
    return html`
        <${Avatar} address=${address} name=${name} isGroup=${isGroup} size="medium" />
        <span class="row-text">
            <bdi class="name">${name}</bdi>
            ${detail && html`<span class="detail">${detail}</span>`}
        </span>
    `;
}

/** Cuts the central square out of a photo, and makes it small enough for a profile. @param {File} file */
async function squarePicture(file) {
    const image = await decodePicture(file).catch(() =>
        Promise.reject(new ExplainedError(texts.notAPicture)),
    );
    const context = newCanvas(PICTURE_PIXELS, PICTURE_PIXELS);
    context.fillStyle = 'white';
    context.fillRect(0, 0, PICTURE_PIXELS, PICTURE_PIXELS);

    const side = Math.min(image.width, image.height);
    context.drawImage(
        image,
        (image.width - side) / 2,
        (image.height - side) / 2,
        side,
        side,
        0,
        0,
        PICTURE_PIXELS,
        PICTURE_PIXELS,
    );
    return encodePicture(context, 'image/jpeg');
}

/** @param {string} current @param {SaveProfile} save */
function askForName(current, save) {
    showDialog(texts.changeName, (close) => {
        const submit = (/** @type {{name: string}} */ { name }) =>
            save({ name: name.trim() }).then(close);
        return html`
            <${Form} action=${texts.save} onCancel=${close} onSubmit=${submit}>
                <${NameField} label=${texts.name} defaultValue=${current} />
            <//>
        `;
    });
}

/** @param {{address: string, name?: string, isGroup?: boolean, onName?: SaveProfile, onPicture?: SaveProfile}} props */
export function ProfileCard({ address, name: known, isGroup, onName, onPicture }) {
    const name = useName(address, known);
    /** @param {File[]} files */
    const setPicture = ([file]) =>
        attempt(squarePicture(file).then((picture) => onPicture?.({ picture })));
    return html`
        <div class="profile-card">
            <div class="portrait">
                <${Avatar} address=${address} name=${name} isGroup=${isGroup} size="large" />
                ${
                    onPicture &&
                    html`
                    <${FileButton}
                        icon="Camera"
                        look="primary"
                        label=${texts.changePhoto}
                        accept="image/*"
                        onFiles=${setPicture}
                    />
                `
                }
            </div>
            <div class="profile-name">
                <bdi>${name}</bdi>
                ${
                    onName &&
                    html`<${IconButton} icon="Pencil" label=${texts.changeName} onClick=${() => askForName(name, onName)} />`
                }
            </div>
            ${!isGroup && html`<p>${address}</p>`}
        </div>
    `;
}
