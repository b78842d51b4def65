// Names this browser in the user's list of devices.

// The first match counts, because browsers also name their ancestors.
const BROWSERS = {
    Edge: /Edg/,
    Opera: /OPR/,
    Firefox: /Firefox|FxiOS/,
    Chrome: /Chrome|CriOS/,
    Safari: /Safari/,
};
const SYSTEMS = {
    Android: /Android/,
    iOS: /iPhone|iPad/,
    Windows: /Windows/,
    macOS: /Mac/,
    ChromeOS: /CrOS/,
    Linux: /Linux/,
};

/** @param {Record<string, RegExp>} patterns */
const nameIn = (patterns) =>
    Object.keys(patterns).find((name) => patterns[name].test(navigator.userAgent));

export const DEVICE = {
    software: 'Web chat',
    name: [BROWSERS, SYSTEMS].map(nameIn).filter(Boolean).join(', '),
};
