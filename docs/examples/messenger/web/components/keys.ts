// The keyboard in the fields for a new and for an edited message.
import type { KeyboardEvent } from "react";

/** The key code of a key that an input method has handled. Safari reports its Enter after the composition has ended. */
const INPUT_METHOD_KEY = 229;

/** Returns a listener that runs a key's action instead of its default. With Shift or in an input method, keys keep their meaning. */
export function onKeys(actions: Record<string, (() => void) | undefined>) {
  return (event: KeyboardEvent) => {
    const isComposing = event.nativeEvent.isComposing || event.keyCode === INPUT_METHOD_KEY;
    const action = actions[event.key];
    if (!action || isComposing || event.shiftKey) return;
    event.preventDefault();
    action();
  };
}
