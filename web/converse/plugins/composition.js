// Converse ignores `isComposing`, so the Enter key that confirms a word in an input method would send half a message.

/** Safari ends the composition before it reports the key, which only this code then identifies. */
const INPUT_METHOD_KEY = 229;

export function inputMethods() {
    addEventListener(
        'keydown',
        (event) => {
            const isComposing = event.isComposing || event.keyCode === INPUT_METHOD_KEY;
            // Letters pass, so that the other side sees that the user is typing.
            if (isComposing && /^(Enter|Escape|Tab|Arrow)/.test(event.key))
                event.stopImmediatePropagation();
        },
        { capture: true },
    );
}
