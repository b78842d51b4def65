// The picture that a host can ask about before it creates an account.

import { useObjectUrl } from '../state/live.js';
import { ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { Field, Form } from '../ui/form.js';
import { html, useLayoutEffect } from '../vendor/preact.js';

/** @param {Blob} picture @returns {Promise<string>} */
export function solveCaptcha(picture) {
    return new Promise((resolve, reject) => {
        const cancel = () => reject(new ExplainedError(''));
        showDialog(
            texts.captcha,
            (close) =>
                html`<${Captcha} picture=${picture} onAnswer=${resolve} onGone=${cancel} close=${close} />`,
        );
    });
}

/** @param {{picture: Blob, onAnswer(answer: string): void, onGone(): void, close(): void}} props */
function Captcha({ picture, onAnswer, onGone, close }) {
    const url = useObjectUrl(picture);
    useLayoutEffect(() => onGone, []);

    /** @param {Record<string, string>} values */
    async function submit({ answer }) {
        onAnswer(answer.trim());
        close();
    }

    return html`
        <${Form} action=${texts.createAccount} onCancel=${close} onSubmit=${submit}>
            <img src=${url} alt=${texts.captcha} />
            <${Field} label=${texts.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `;
}
