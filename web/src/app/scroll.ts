// Begins a view at its top, and goes back to where the reader was when they return to it. The
// browser cannot, because a view has its height only when its data has come.

const RESTORE_MAX_MS = 3_000;

let stopRestoring = () => {};

history.scrollRestoration = 'manual';
addEventListener('click', () => history.replaceState({ scrollY }, ''), { capture: true });

export function restoreScroll(): void {
  stopRestoring();
  const wanted = Number(history.state?.scrollY ?? 0);
  scrollTo(0, wanted);
  if (wanted === 0) return;
  const observer = new ResizeObserver(() => {
    scrollTo(0, wanted);
    if (scrollY >= wanted - 1) observer.disconnect();
  });
  observer.observe(document.body);
  const timer = setTimeout(() => observer.disconnect(), RESTORE_MAX_MS);
  stopRestoring = () => {
    observer.disconnect();
    clearTimeout(timer);
  };
}
