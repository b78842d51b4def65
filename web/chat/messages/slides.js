// The viewer's way through a chat's photos and videos. Beyond the messages that the chat has loaded, it loads only the files.

import { liveValue } from '../state/live.js';

/** @import { Message, Timeline } from '../../client/api.js' */

/**
 * @typedef {NonNullable<Message['file']>} File
 * @typedef {{key: string, url?: string}} Place A message, and one of its files.
 *
 * @typedef {object} Slide
 * @property {Message} message
 * @property {File} file
 * @property {readonly Message[]} messages Those around it, which have its caption.
 * @property {boolean} hasReactions Whether the message is from the chat's own timeline.
 * @property {boolean} hasPrevious
 * @property {boolean} hasNext
 * @property {boolean} isSeeking Whether the user waits for the next one.
 *
 * @typedef {object} Sources
 * @property {Timeline} [chat] The timeline in which the viewer was opened.
 * @property {Timeline} [files] That of the gallery, if it was opened there.
 * @property {(around: Message) => Timeline} openFiles
 * @property {(message: Message) => File[]} viewableIn
 */

/** @param {Timeline} timeline */
const loaded = (timeline) =>
    new Promise((resolve) => {
        const stop = timeline.subscribe(({ isLoading }) => isLoading || resolve(stop()));
    });

export class Slides {
    /** It is undefined once the file has been deleted. */
    shown = liveValue(/** @type {Slide | undefined} */ (undefined));
    #sources;
    #files;
    #place;
    /** The user's latest step, until it has arrived. @type {symbol | undefined} */
    #step;
    #stopFollowing;
    #closeFiles = () => {};

    /** @param {Sources} sources @param {Place} place */
    constructor(sources, place) {
        this.#sources = sources;
        this.#files = sources.files;
        this.#place = place;
        this.#stopFollowing = (sources.chat ?? sources.files)?.subscribe(() => this.#publish());
        this.#publish();
    }

    /** @param {number} direction -1 leads to the older one. */
    async move(direction) {
        const step = (this.#step = Symbol());
        try {
            while (this.#step === step && this.#needsLoading(direction)) {
                this.#publish();
                if (!(await this.#load(direction))) break;
            }
            const next = this.#step === step && this.#neighbour(direction);
            if (next) this.#place = { key: next.message.key, url: next.file.url };
        } finally {
            if (this.#step === step) this.#step = undefined;
            this.#publish();
        }
    }

    close() {
        this.#step = undefined;
        this.#stopFollowing?.();
        this.#closeFiles();
    }

    /** The slides of a timeline, if it has the current one. @param {Timeline | undefined} timeline */
    #findIn(timeline) {
        const all = timeline
            ?.get()
            .messages.flatMap((message) =>
                this.#sources.viewableIn(message).map((file) => ({ message, file })),
            );
        const { key, url } = this.#place;
        const index = all?.findIndex((one) => one.message.key === key && one.file.url === url);
        if (!timeline || !all || index === undefined || index < 0) return undefined;
        return { ...timeline.get(), all, index };
    }

    #widest() {
        return this.#findIn(this.#files) ?? this.#findIn(this.#sources.chat);
    }

    /** @param {number} direction */
    #neighbour(direction) {
        const found = this.#widest();
        return found?.all[found.index + direction];
    }

    /** @param {number} direction */
    #needsLoading(direction) {
        const hasMore = this.#widest()?.[direction < 0 ? 'hasOlder' : 'hasNewer'];
        return Boolean(hasMore && !this.#neighbour(direction));
    }

    /** Returns whether more can be loaded in the same way. @param {number} direction */
    async #load(direction) {
        if (this.#files && this.#findIn(this.#files)) {
            await (direction < 0 ? this.#files.loadOlder() : this.#files.loadNewer());
            return true;
        }

        const files = this.#files?.get().isLoading ? this.#files : this.#openFiles();
        if (!files) return false;
        await loaded(files);
        const { error } = files.get();
        if (error) throw error;
        return Boolean(this.#findIn(files));
    }

    #openFiles() {
        const current = this.shown.get();
        if (!current) return undefined;
        this.#closeFiles();
        const files = (this.#files = this.#sources.openFiles(current.message));
        const stop = files.subscribe(() => this.#publish());
        this.#closeFiles = () => {
            stop();
            files.close();
        };
        return files;
    }

    #publish() {
        const inChat = this.#findIn(this.#sources.chat);
        const found = inChat ?? this.#findIn(this.#files);
        /** @param {number} direction */
        const leadsOn = (direction) =>
            Boolean(this.#neighbour(direction)) || this.#needsLoading(direction);
        this.shown.set(
            found && {
                ...found.all[found.index],
                messages: found.messages,
                hasReactions: Boolean(inChat),
                hasPrevious: leadsOn(-1),
                hasNext: leadsOn(1),
                isSeeking: Boolean(this.#step),
            },
        );
    }
}
