// Draws and loads more of the history as the user scrolls.

import { useRedraw } from '../state/live.js';
import { useWhenOnline } from '../state/session.js';
import { dayName } from '../texts/time.js';
import { useLayoutEffect, useRef, useState } from '../vendor/preact.js';

/** @import { Timeline, TimelineState } from '../../client/api.js' */
/** @import { Scroller } from './scroller.js' */

/**
 * @param {Timeline} timeline
 * @param {TimelineState} state
 * @param {Scroller} scroller
 * @param {() => void} onMoved It runs whenever other messages may be on the screen.
 */
export function usePaging(timeline, state, scroller, onMoved) {
    const { start, end } = scroller.beforeDrawing(state);
    const { isAtEnd } = scroller;
    const [progress, setProgress] = useState(/** @type {'idle' | 'loading' | 'failed'} */ ('idle'));
    const [day, setDay] = useState('');
    const redraw = useRedraw();
    const retry = async () => setProgress('idle');

    /** @param {() => Promise<void>} loadPage */
    function load(loadPage) {
        if (progress !== 'idle') return;
        setProgress('loading');
        loadPage().then(retry, () => setProgress('failed'));
    }

    function followPosition() {
        const near = scroller.nearEdges();
        if (near.top && start === 0 && state.hasOlder) load(timeline.loadOlder);
        else if (near.bottom && end === state.messages.length && state.hasNewer)
            load(timeline.loadNewer);

        const topmost = state.messages.slice(start, end).find(({ key }) => key === scroller.topKey);
        setDay(topmost ? dayName(topmost.time) : '');
        if (scroller.isAtEnd !== isAtEnd) redraw();
        onMoved();
    }

    function onScroll() {
        scroller.measure();
        const near = scroller.nearEdges();
        if ((near.top && start > 0) || (near.bottom && end < state.messages.length)) redraw();
        else followPosition();
    }

    const settle = useRef(() => {});
    settle.current = () => {
        scroller.restore();
        followPosition();
    };

    useWhenOnline(retry);
    useLayoutEffect(() => settle.current());
    useLayoutEffect(() => {
        const view = scroller.element.current;
        const observer = new ResizeObserver(() => settle.current());
        if (view) [view, ...view.children].forEach((element) => observer.observe(element));
        return () => observer.disconnect();
    }, []);
    return { start, end, day, onScroll, retry, hasFailed: progress === 'failed' };
}
