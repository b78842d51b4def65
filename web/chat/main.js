// Starts the page. The connection, the settings and the language load at the same time.

import { acceptHandedOverLogin, fetchHandedOverLogin, resumeLogin } from './account/login.js';
import { App } from './app.js';
import { acceptShares } from './state/arrival.js';
import { startRouting } from './state/route.js';
import { settingsLoaded } from './state/settings.js';
import { loadLanguage } from './texts/texts.js';
import { fitAboveKeyboard } from './ui/input.js';
import { html, render } from './vendor/preact.js';

// The notice in index.html then stays.
if (!window.HTMLDialogElement) throw new Error('This browser is too old.');

const handedOver = fetchHandedOverLogin();
startRouting();
acceptShares();
fitAboveKeyboard();
resumeLogin();

const [login] = await Promise.all([handedOver, settingsLoaded, loadLanguage()]);
if (login) await acceptHandedOverLogin(login);
document.body.replaceChildren();
render(html`<${App} />`, document.body);
