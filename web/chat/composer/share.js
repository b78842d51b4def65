// Reads what share-worker.js has kept. The manifest names the fields.

/** @typedef {{files: File[], text: string}} Share */

/** Returns it only once, and nothing if it is empty. @param {CacheStorage} storage @returns {Promise<Share | undefined>} */
export async function takeShare(storage) {
    let form;
    try {
        form = await (await storage.match('share', { cacheName: 'share' }))?.formData();
    } finally {
        await storage.delete('share');
    }
    if (!form) return undefined;

    // A form without a chosen file has an entry without a name.
    const files = form
        .getAll('files')
        .flatMap((file) => (file instanceof File && file.name ? file : []));
    const [title, text, url] = ['title', 'text', 'url'].map((name) =>
        `${form.get(name) ?? ''}`.trim(),
    );
    // Apps repeat the title or the link in the text, and give files a title that only names them.
    const hasTitle = files.length === 0 && !text.includes(title);
    const lines = [hasTitle && title, text, !text.includes(url) && url].filter(Boolean);
    return files.length + lines.length > 0 ? { files, text: lines.join('\n') } : undefined;
}
