// Finds out whether a file that does not load has been deleted.

import { useEffect, useState } from '../vendor/preact.js';

/** @param {string | undefined} link Only a link that the page has already tried to load. */
export function useIsGone(link) {
    const [gone, setGone] = useState('');
    useEffect(() => {
        if (!link) return;
        // The fragment of an encrypted file's link is its key.
        const url = link.replace(/^aesgcm:/i, 'https:').split('#')[0];
        fetch(url, { method: 'HEAD', credentials: 'omit' }).then(
            ({ status }) => [404, 410].includes(status) && setGone(link),
            () => {},
        );
    }, [link]);
    return gone === link;
}
