// Keeps what another app has shared until the page takes it, so that nothing reaches the server before the user has chosen a chat.
// It is separate from worker.js, with the scope `share`, because a listener for `fetch` delays every request in its scope.

/** @typedef {{request: Request, respondWith(response: Promise<Response>): void}} RequestEvent */

/** The page reads the whole share into memory. */
const SHARE_BYTES_MAX = 500_000_000;

/** A newer share replaces one that the page has not taken. @param {Request} request */
async function keepShare(request) {
    await caches.delete('share');
    const body = await request.blob();
    if (body.size > SHARE_BYTES_MAX) return;

    // The type of a blob is in lower case, which would break the boundary between the parts.
    const headers = { 'content-type': request.headers.get('content-type') ?? '' };
    await (await caches.open('share')).put('share', new Response(body, { headers }));
}

addEventListener('fetch', (event) => {
    const asked = /** @type {RequestEvent} */ (/** @type {unknown} */ (event));
    if (asked.request.method !== 'POST') return;
    const kept = keepShare(asked.request).catch(console.warn);
    asked.respondWith(kept.then(() => Response.redirect('./#share', 303)));
});
