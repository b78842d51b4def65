// Dates, times and durations in the user's language.

import { useLayoutEffect, useState } from '../vendor/preact.js';
import { LOCALE, texts } from './texts.js';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
/** One long timer would be late after the device has slept. */
const DAY_CHECK_MS = 10_000;

/**
 * `Intl.DateTimeFormat` keeps the time zone in which it was created, whereas `Date` follows the device.
 * @param {Intl.DateTimeFormatOptions} options
 */
export function timeFormat(options) {
    const utc = new Intl.DateTimeFormat(LOCALE, { ...options, timeZone: 'UTC' });
    return {
        format: (/** @type {number} */ time) =>
            utc.format(time - new Date(time).getTimezoneOffset() * MINUTE_MS),
    };
}

const CLOCK = timeFormat({ timeStyle: 'short' });
const WEEKDAY = timeFormat({ weekday: 'long' });
const SHORT_DATE = timeFormat({ dateStyle: 'short' });
const DAY_AND_TIME = timeFormat({ dateStyle: 'medium', timeStyle: 'short' });
const WEEKDAY_AND_TIME = timeFormat({
    weekday: 'long',
    hour: 'numeric',
    minute: '2-digit',
});
const LONG_DATE = timeFormat({ dateStyle: 'long' });

/** @param {number} time */
export const startOfDay = (time) => new Date(time).setHours(0, 0, 0, 0);

/** Another time zone also moves the start of the day. */
export function useRedrawAtMidnight() {
    const [, setDay] = useState(startOfDay(Date.now()));
    useLayoutEffect(() => {
        const timer = setInterval(() => setDay(startOfDay(Date.now())), DAY_CHECK_MS);
        return () => clearInterval(timer);
    }, []);
}

/** @param {number} time */
const daysAgo = (time) => Math.round((startOfDay(Date.now()) - startOfDay(time)) / DAY_MS);

/** @param {number} time */
export const clockTime = (time) => CLOCK.format(time);

/** @param {number} time */
export function dayName(time, dateFormat = LONG_DATE) {
    const days = daysAgo(time);
    if (days === 0) return texts.today;
    if (days === 1) return texts.yesterday;
    return (days > 0 && days < 7 ? WEEKDAY : dateFormat).format(time);
}

/** @param {number} time */
export const listTime = (time) =>
    daysAgo(time) === 0 ? clockTime(time) : dayName(time, SHORT_DATE);

/** @param {number} time */
export function dayAndTime(time) {
    const days = Math.abs(daysAgo(time));
    if (days === 0) return clockTime(time);
    return (days < 7 ? WEEKDAY_AND_TIME : DAY_AND_TIME).format(time);
}

/** @param {number} seconds */
export const minutesAndSeconds = (seconds) =>
    `${Math.floor(seconds / 60)}:${String(Math.floor(seconds % 60)).padStart(2, '0')}`;
