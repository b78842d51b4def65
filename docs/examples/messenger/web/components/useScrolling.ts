// Keeps a list at its end while it grows. Once the user has scrolled up, it keeps her place instead.
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from "react";

const END_MARGIN_PIXELS = 40;

export function useScrolling() {
  const scroller = useRef<HTMLDivElement>(null);
  const list = useRef<HTMLOListElement>(null);
  /** The first message in view, with its position in the list. It is missing while the list follows its end. */
  const anchor = useRef<{ item: HTMLElement; top: number }>(undefined);
  const lastScrollTop = useRef(0);
  const [isAtEnd, setIsAtEnd] = useState(true);

  // Some browsers do not anchor the scroll position, and the others not at the very top, where older messages are added.
  const update = useCallback(() => {
    const element = scroller.current;
    if (!element) return;
    const hasScrolledUp = element.scrollTop < lastScrollTop.current;
    if (anchor.current?.item.isConnected) {
      const shift = anchor.current.item.offsetTop - anchor.current.top;
      if (shift) element.scrollTop += shift;
    } else if (!anchor.current && !hasScrolledUp) {
      element.scrollTop = element.scrollHeight;
    }

    const { scrollTop, scrollHeight, clientHeight } = element;
    const isNearEnd = scrollHeight - scrollTop - clientHeight < END_MARGIN_PIXELS;
    const item = isNearEnd
      ? undefined
      : [...element.querySelectorAll<HTMLElement>(".chat-message")].find(
          (one) => one.offsetTop + one.offsetHeight > scrollTop,
        );
    anchor.current = item && { item, top: item.offsetTop };
    lastScrollTop.current = scrollTop;
    setIsAtEnd(isNearEnd);
  }, []);

  useLayoutEffect(update);

  // A photo that has loaded, or the phone's keyboard, changes the sizes without a render.
  useEffect(() => {
    const observer = new ResizeObserver(update);
    for (const element of [scroller.current, list.current]) if (element) observer.observe(element);
    return () => observer.disconnect();
  }, [update]);

  const scrollToEnd = useCallback(() => {
    anchor.current = undefined;
    lastScrollTop.current = 0;
    update();
  }, [update]);

  return { scroller, list, isAtEnd, onScroll: update, scrollToEnd };
}
