// The form for logging in, and for creating an account if registration is open.

import { register } from '../../client/index.js';
import { asUsername } from '../state/address.js';
import { useLive } from '../state/live.js';
import { client } from '../state/session.js';
import { serverSettings, SOCKET_URL } from '../state/settings.js';
import { codeOf, ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { IconButton } from '../ui/basics.js';
import { Field, Form, NameField } from '../ui/form.js';
import { attempt } from '../ui/toast.js';
import { html, useMemo, useState } from '../vendor/preact.js';
import { solveCaptcha } from './captcha.js';
import { chooseTrust, endedLogin, logIn, takeLogoutNote, wantsTrust } from './login.js';

/** @import { Explanations } from '../texts/errors.js' */

/** @type {Explanations} */
const LOGIN_ERRORS = {
    invalid: 'wrongLogin',
    'not-authorized': 'wrongLogin',
    'host-unknown': 'wrongLogin',
    'account-disabled': 'accountDisabled',
    'temporary-auth-failure': 'loginLater',
    'policy-violation': 'loginLater',
};

/** @type {Explanations} */
const REGISTRATION_ERRORS = {
    conflict: 'nameTaken',
    invalid: 'badUsername',
    'jid-malformed': 'badUsername',
    'not-acceptable': 'weakPassword',
};

/** A wrong CAPTCHA has the same error code as a weak password. @param {string} address @param {string} password */
async function createAccount(address, password) {
    let hadCaptcha = false;
    const ask = (/** @type {Blob} */ picture) => {
        hadCaptcha = true;
        return solveCaptcha(picture);
    };
    try {
        await register({ url: SOCKET_URL, address, password, solveCaptcha: ask });
    } catch (error) {
        throw hadCaptcha && codeOf(error) === 'not-acceptable'
            ? new ExplainedError(texts.captchaRefused)
            : error;
    }
}

export function LoginPage() {
    const [isNew, setNew] = useState(false);
    const ended = useLive(endedLogin);
    const wasLoggedOut = useMemo(takeLogoutNote, []);
    const { domain, registration, sign_in: provider } = serverSettings;

    /** @param {Record<string, string>} values */
    async function submit({ name, username, password }) {
        const address = username.includes('@')
            ? username.trim()
            : `${isNew ? username.trim() : asUsername(username)}@${domain}`;
        if (isNew) await createAccount(address, password);
        await logIn(address, password);
        if (name?.trim()) await attempt(client().people.setProfile({ name: name.trim() }));
    }

    return html`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${domain ?? texts.title}</h1>
                ${(ended || wasLoggedOut) && html`<p class="note" role="status">${texts.loginEnded}</p>`}
                ${provider && html`<a class="button primary" href=${provider}>${texts.signIn}</a>`}
                <${Form}
                    key=${isNew}
                    action=${isNew ? texts.createAccount : texts.logIn}
                    errors=${isNew ? REGISTRATION_ERRORS : LOGIN_ERRORS}
                    onSubmit=${submit}
                >
                    ${isNew && html`<${NameField} label=${texts.yourName} autocomplete="name" required=${false} />`}
                    <${Field}
                        label=${texts.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${ended}
                    />
                    <${PasswordField} isNew=${isNew} />
                    <${TrustBox} />
                <//>
                ${
                    !isNew &&
                    html`
                    <details class="login-help">
                        <summary class="link">${texts.forgotLogin}</summary>
                        <p>${texts.forgotLoginHint}</p>
                    </details>
                `
                }
                ${
                    registration &&
                    html`
                    <button class="link" onClick=${() => setNew(!isNew)}>${isNew ? texts.haveAccount : texts.newHere}</button>
                `
                }
            </div>
            <small>${texts.privacy}</small>
            <small><a href="classic">${texts.classic}</a></small>
        </main>
    `;
}

/** @param {{isNew: boolean}} props */
function PasswordField({ isNew }) {
    const [isShown, setShown] = useState(false);
    return html`
        <div class="password">
            <${Field}
                label=${texts.password}
                name="password"
                type=${isShown ? 'text' : 'password'}
                autocomplete=${isNew ? 'new-password' : 'current-password'}
                autocapitalize="none"
                spellcheck=${false}
            />
            <${IconButton}
                icon=${isShown ? 'EyeOff' : 'Eye'}
                label=${texts.showPassword}
                aria-pressed=${isShown}
                onClick=${() => setShown(!isShown)}
            />
        </div>
    `;
}

function TrustBox() {
    const choose = (/** @type {{target: HTMLInputElement}} */ { target }) =>
        chooseTrust(target.checked);
    return html`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${wantsTrust()} onChange=${choose} />
            <label for="trust">${texts.trusted}</label>
            <small id="trust-hint">${texts.trustedHint}</small>
        </div>
    `;
}
