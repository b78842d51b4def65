// Limits how many vCards are requested at once. Converse would request those of all contacts together, without acknowledging
// the answers. With a large shared group, the server then closes the session because its queue is full.

const CONCURRENT_MAX = 20;

/** @param {import('./common.js').Converse} converse */
export function limitVCardRequests({ api }) {
    const update = api.vcard.update.bind(api.vcard);
    /** @type {Promise<unknown>[]} The last request of each queue. */
    const queues = Array(CONCURRENT_MAX).fill(Promise.resolve());
    let count = 0;
    api.vcard.update = (model, force) => {
        // An update is forced when a picture has changed, or when the user opens a profile.
        if (force) return update(model, force);
        const index = count++ % CONCURRENT_MAX;
        const request = queues[index].then(() => update(model));
        queues[index] = request.catch(() => {});
        return request;
    };
}
