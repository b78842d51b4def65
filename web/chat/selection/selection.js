// Lets the user select several messages of the open chat. The bar with the actions for them is loaded on demand.

import { liveValue, useLive } from '../state/live.js';
import { route } from '../state/route.js';
import { session } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { showToast } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

/** @import { Message, Timeline } from '../../client/api.js' */

/** `keys` has the messages in the order in which they were chosen. */
export const selection = liveValue(
    /** @type {{keys: string[], loaded: typeof import('./bar.js')} | undefined} */ (undefined),
);
export const endSelection = () => selection.set(undefined);
route.subscribe(endSelection);
session.subscribe(endSelection);

/** @param {Message} message */
export function startSelection({ conversation, key }) {
    import('./bar.js').then(
        (loaded) => route.get().address === conversation && selection.set({ keys: [key], loaded }),
        () => showToast(texts.unreachable),
    );
}

/** Takes the place of its children during a selection. @param {{timeline: Timeline, children: unknown}} props */
export function SelectionBar({ timeline, children }) {
    const current = useLive(selection);
    return current
        ? html`<${current.loaded.Bar} keys=${current.keys} timeline=${timeline} />`
        : children;
}

/** The checkbox of a message or an album. @param {{messages: Message[], timeline: Timeline}} props */
export function SelectionBox(props) {
    const current = useLive(selection);
    return current && html`<${current.loaded.Box} keys=${current.keys} ...${props} />`;
}
